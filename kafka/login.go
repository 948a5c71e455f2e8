package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/twmb/franz-go/pkg/sasl"
	msk "github.com/twmb/franz-go/pkg/sasl/aws"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
)

var (
	// jaasOption matches an option of a JAAS configuration, as in username="alice" or username='alice'.
	jaasOption = lazy.Regexp(`([\w.-]+)\s*=\s*(?:"((?:[^"\\]|\\.)*)"|'((?:[^'\\]|\\.)*)'|([^\s;"']+))`)
	jaasEscape = lazy.Regexp(`\\(.)`)

	// placeholder matches what a template has for a value, as in {{ CLUSTER_API_KEY }}.
	placeholder = lazy.Regexp(`^\{\{ *[A-Z_]+ *\}\}$`)

	// Other classes than these log in by code of their own.
	iamHandler   = lazy.Regexp(`^software\.amazon\.msk\.auth\.iam\.`)
	oauthHandler = lazy.Regexp(`^org\.apache\.kafka\.common\.security\.oauthbearer\.(secured\.)?OAuthBearerLoginCallbackHandler$`)
)

// jaas returns the options of SASLJAAS.
func (s Settings) jaas() map[string]string {
	options := make(map[string]string)
	for _, m := range jaasOption().FindAllStringSubmatch(s[SASLJAAS], -1) {
		options[m[1]] = m[4] + jaasEscape().ReplaceAllString(m[2]+m[3], "$1")
	}
	return options
}

// mechanism is how the client logs in. It makes no request yet.
func (s Settings) mechanism() (sasl.Mechanism, error) {
	name, jaas := strings.ToUpper(cmp.Or(s[SASLMechanism], "PLAIN")), s.jaas()
	user, password := cmp.Or(s[SASLUser], jaas["username"]), cmp.Or(s[SASLPassword], jaas["password"])
	for _, setting := range []string{loginHandler, clientHandler} {
		switch class := s[setting]; {
		case iamHandler().MatchString(class) && name == "OAUTHBEARER":
			name = "AWS_MSK_IAM" // the same listeners of MSK take both
		case class != "" && !iamHandler().MatchString(class) && !oauthHandler().MatchString(class):
			return nil, wrong("%s is %s, which only Java can run; write its token to a file, and use %s=file:///that/file", setting, class, SASLTokenFile)
		}
	}
	var m sasl.Mechanism
	switch name {
	case "AWS_MSK_IAM":
		return iam(jaas)
	case "OAUTHBEARER":
		return s.bearer(jaas, user, password)
	case "PLAIN":
		m = plain.Auth{User: user, Pass: password}.AsMechanism()
	case "SCRAM-SHA-256":
		m = scram.Auth{User: user, Pass: password}.AsSha256Mechanism()
	case "SCRAM-SHA-512":
		m = scram.Auth{User: user, Pass: password}.AsSha512Mechanism()
	default:
		return nil, wrong("%s is %q, want PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or AWS_MSK_IAM", SASLMechanism, s[SASLMechanism])
	}
	switch {
	case user == "" || password == "":
		return nil, wrong("%s %s needs %s and %s, or %s with both", SASLMechanism, name, SASLUser, SASLPassword, SASLJAAS)
	case placeholder().MatchString(user) || placeholder().MatchString(password):
		return nil, wrong("the user or the password is still the {{ PLACEHOLDER }} of a template; fill it in, or use {kafka-user} and LEDGERFOLD_KAFKA_PASSWORD")
	}
	return m, nil
}

// bearer sends a token. It is asked for again for each login, because tokens expire.
func (s Settings) bearer(jaas map[string]string, user, password string) (_ sasl.Mechanism, err error) {
	token := func(context.Context) (string, error) { return password, nil }
	switch scheme, path, _ := strings.Cut(s[SASLTokenFile], "://"); {
	case scheme == "file":
		token = func(context.Context) (string, error) {
			text, err := os.ReadFile(path)
			return strings.TrimSpace(string(text)), err
		}
	case scheme == "https" || scheme == "http":
		token, err = clientTokens(&clientcredentials.Config{
			TokenURL: s[SASLTokenFile], Scopes: strings.Fields(cmp.Or(s[OAuthScope], jaas["scope"])),
			ClientID: cmp.Or(user, s[OAuthClient], jaas["clientId"]), ClientSecret: cmp.Or(password, s[OAuthSecret], jaas["clientSecret"]),
		}, jaas)
	case scheme != "" || password == "":
		err = wrong("OAUTHBEARER needs the token as %s, or %s with https://an/endpoint or file:///a/file", SASLPassword, SASLTokenFile)
	}
	extensions := make(map[string]string)
	for option, value := range jaas {
		if name, ok := strings.CutPrefix(option, "extension_"); ok {
			extensions[name] = value
		}
	}
	for pair := range strings.SplitSeq(s[OAuthExtensions], ",") {
		if name, value, ok := strings.Cut(strings.TrimSpace(pair), "="); ok {
			extensions[name] = value
		}
	}
	return oauth.Oauth(func(ctx context.Context) (oauth.Auth, error) {
		text, err := token(ctx)
		return oauth.Auth{Token: text, Extensions: extensions}, err
	}), err
}

// clientTokens gets tokens by OAuth's client credentials grant, and keeps each until it expires. As in Java,
// the options of JAAS have the certificates for the server.
func clientTokens(c *clientcredentials.Config, jaas Settings) (func(context.Context) (string, error), error) {
	if c.ClientID == "" || c.ClientSecret == "" {
		return nil, wrong("%s needs clientId and clientSecret in %s, or %s and %s", SASLTokenFile, SASLJAAS, OAuthClient, OAuthSecret)
	}
	certificates, err := jaas.tls()
	web := &http.Client{Timeout: connectFor / 2, Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: certificates, DisableKeepAlives: true}}
	var mutex sync.Mutex
	var token *oauth2.Token
	return func(ctx context.Context) (_ string, err error) {
		mutex.Lock()
		defer mutex.Unlock()
		if !token.Valid() || token.Expiry.IsZero() {
			token, err = c.Token(context.WithValue(ctx, oauth2.HTTPClient, web))
		}
		if refused, ok := errors.AsType[*oauth2.RetrieveError](err); ok { // its body may repeat the request
			err = fmt.Errorf("HTTP status %d %.40q", refused.Response.StatusCode, refused.ErrorCode)
			if !isBusy(refused.Response.StatusCode) {
				return "", fmt.Errorf("%w: the OAuth server gives no token: %w", ErrDenied, err)
			}
		}
		if err != nil {
			return "", fmt.Errorf("the OAuth server gives no token: %w", err)
		}
		return token.AccessToken, nil
	}, err
}

// iam signs logins to Amazon MSK. The options are those of AWS's library for Java.
func iam(jaas map[string]string) (sasl.Mechanism, error) {
	instance := imds.ClientDisabled // as for stores: outside of EC2 it takes long to find that nobody answers
	if os.Getenv("AWS_EC2_METADATA_DISABLED") == "false" {
		instance = imds.ClientEnabled
	}
	c, err := config.LoadDefaultConfig(context.Background(), config.WithSharedConfigProfile(jaas["awsProfileName"]), config.WithEC2IMDSClientEnableState(instance)) // it reads files only
	if err != nil {
		return nil, wrong("AWS_MSK_IAM: %v", err)
	}
	if role := jaas["awsRoleArn"]; role != "" {
		if id := jaas["awsRoleAccessKeyId"]; id != "" {
			c.Credentials = credentials.NewStaticCredentialsProvider(id, jaas["awsRoleSecretAccessKey"], jaas["awsRoleSessionToken"])
		}
		c.Region = cmp.Or(jaas["awsStsRegion"], c.Region, "aws-global")
		c.Credentials = aws.NewCredentialsCache(stscreds.NewAssumeRoleProvider(sts.NewFromConfig(c), role, func(o *stscreds.AssumeRoleOptions) {
			o.RoleSessionName = cmp.Or(jaas["awsRoleSessionName"], "ledgerfold") // MSK refuses a later login under another name
			if id := jaas["awsRoleExternalId"]; id != "" {
				o.ExternalID = &id
			}
		}))
	}
	return msk.ManagedStreamingIAM(func(ctx context.Context) (msk.Auth, error) {
		keys, err := c.Credentials.Retrieve(ctx)
		if err != nil {
			return msk.Auth{}, fmt.Errorf("AWS gives no credentials for AWS_MSK_IAM (on EC2, set AWS_EC2_METADATA_DISABLED=false): %w", err)
		}
		return msk.Auth{AccessKey: keys.AccessKeyID, SecretKey: keys.SecretAccessKey, SessionToken: keys.SessionToken, UserAgent: "ledgerfold"}, nil
	}), nil
}
