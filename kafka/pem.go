package kafka

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
)

// pemBlock is a certificate or a key in PEM text.
//
// Package encoding/pem wants the markers on lines of their own. Kafka's Java client does not, and its manual relies on
// that: a backslash that continues a line of a properties file leaves no line end, so the whole text is one line.
type pemBlock struct {
	label string // as in "PRIVATE KEY"
	body  string // headers and base64
}

var (
	pemMarkers = lazy.Regexp(`(?s)-+BEGIN([^-]*)-+(.*?)-+END`)
	pemHeader  = lazy.Regexp(`[^\r\n]*:[^\r\n]*[\r\n]`)
)

// pemBlocks returns the blocks whose labels end with a kind. It ignores the text around them, such as the bag
// attributes that openssl prints.
func pemBlocks(text []byte, kind string) []pemBlock {
	var blocks []pemBlock
	for _, match := range pemMarkers().FindAllStringSubmatch(string(text), -1) {
		label := strings.Join(strings.Fields(match[1]), " ")
		if strings.HasSuffix(label, kind) {
			blocks = append(blocks, pemBlock{label, match[2]})
		}
	}
	return blocks
}

// der returns the ASN.1 value of the block. It leaves out what follows the value, as in a TRUSTED CERTIFICATE.
func (b pemBlock) der() ([]byte, error) {
	encoded := strings.Join(strings.Fields(pemHeader().ReplaceAllString(b.body, "")), "")
	decoded, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(encoded, "="))
	if err != nil {
		return nil, fmt.Errorf("its %s is not base64: %w", b.label, err)
	}
	var value asn1.RawValue
	if _, err := asn1.Unmarshal(decoded, &value); err != nil {
		return nil, fmt.Errorf("its %s is incomplete or damaged", b.label)
	}
	return value.FullBytes, nil
}

// certPool returns the certificates of a text, or nil if it has none. Like x509.CertPool.AppendCertsFromPEM it skips
// those that cannot be parsed, because bundles of authorities often have a few.
func certPool(text []byte) *x509.CertPool {
	var pool *x509.CertPool
	for _, block := range pemBlocks(text, "CERTIFICATE") {
		der, err := block.der()
		if err != nil {
			continue
		}
		cert, err := x509.ParseCertificate(der)
		if err != nil {
			continue
		}
		if pool == nil {
			pool = x509.NewCertPool()
		}
		pool.AddCert(cert)
	}
	return pool
}

// keyPair is tls.X509KeyPair for the texts that Java reads, and for a key that may be encrypted.
func keyPair(chainText, keyText []byte, password string) (tls.Certificate, error) {
	var chain []byte
	for _, block := range pemBlocks(chainText, "CERTIFICATE") {
		der, err := block.der()
		if err != nil {
			return tls.Certificate{}, err
		}
		chain = slices.Concat(chain, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	}
	if chain == nil {
		return tls.Certificate{}, errors.New("its chain has no CERTIFICATE")
	}
	key, err := privateKey(keyText, password)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(chain, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))
}

// privateKey returns the first key of a text, decrypted.
func privateKey(text []byte, password string) ([]byte, error) {
	blocks := pemBlocks(text, "PRIVATE KEY")
	if len(blocks) == 0 {
		return nil, fmt.Errorf("it has no PRIVATE KEY; set %s or %s", KeyText, KeyFile)
	}
	if strings.Contains(blocks[0].body, "DEK-Info:") {
		return nil, errors.New("its key is encrypted in the traditional format of OpenSSL; " + convertKey)
	}
	der, err := blocks[0].der()
	if err != nil {
		return nil, err
	}
	return decryptKey(der, password)
}
