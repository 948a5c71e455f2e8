package s3

import (
	"context"
	"fmt"

	"github.com/aws/aws-sdk-go-v2/aws"
)

// Resolve returns the settings with the endpoint, region and addressing that Open would take from the
// environment and the profile. Endpoint stays empty for AWS. Resolve needs no credentials, and sends
// no request to the bucket. It fails if the profile cannot be read or the endpoint is malformed.
func Resolve(ctx context.Context, settings Settings, env func(string) string) (Settings, error) {
	_, sdk, err := configure(ctx, settings, env)
	if err != nil {
		return Settings{}, fmt.Errorf("configure s3 bucket %s: %w", settings.Bucket, err)
	}
	options := sdk.Options()
	settings.Endpoint = aws.ToString(options.BaseEndpoint)
	settings.Region = options.Region
	settings.Addressing = InHost
	if options.UsePathStyle {
		settings.Addressing = InPath
	}
	return settings, nil
}
