package iceberg

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"

	"github.com/ledgerfold/ledgerfold/objstore"
)

// s3TablesName matches the names that S3 Tables allows for a table or a namespace.
var s3TablesName = regexp.MustCompile(`^[0-9a-z]([0-9a-z_]{0,253}[0-9a-z])?$`)

const s3TablesRule = "S3 Tables allows 1 to 255 lowercase letters, digits and underscores, with no underscore at either end"

// nameInS3Tables returns the name of a topic's table in S3 Tables: shop.public.Orders becomes shop_public_orders.
// A name that the service allows stays as it is. The mapping must never change, because it finds existing tables.
func nameInS3Tables(namespace, topic string) (string, error) {
	if !s3TablesName.MatchString(namespace) {
		return "", fmt.Errorf("%w: the namespace is %q, and %s; choose another with --namespace", objstore.ErrInvalid, namespace, s3TablesRule)
	}
	var b strings.Builder
	for _, c := range strings.ToLower(topic) {
		switch {
		case c > unicode.MaxASCII:
			fmt.Fprintf(&b, "u%04x", c)
		case unicode.IsLetter(c), unicode.IsDigit(c):
			b.WriteRune(c)
		default:
			b.WriteByte('_')
		}
	}
	name := strings.Trim(b.String(), "_")
	if !s3TablesName.MatchString(name) {
		return "", fmt.Errorf("%w: the table of topic %q would be called %q, and %s; use a topic with another name", objstore.ErrInvalid, topic, name, s3TablesRule)
	}
	return name, nil
}
