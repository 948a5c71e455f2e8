package kafka

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/kafka"
)

const group = "Kafka options"

// ConfigOption names a file with settings of the client.
const ConfigOption = "kafka-config"

// Definitions are the options that say how to connect to a kafka:// address.
var Definitions = []source.Definition{
	{Name: ConfigOption, Group: group,
		Usage: "Java client or kcat properties file with connection settings and client certificates"},
	{Name: "kafka-security", Group: group,
		Usage: "security protocol: PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL (default: SASL_SSL with a user, otherwise PLAINTEXT)"},
	{Name: "kafka-sasl", Group: group,
		Usage: "SASL mechanism: PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or AWS_MSK_IAM (default: PLAIN)"},
	{Name: "kafka-user", Group: group, Usage: "SASL user name"},
	{Name: "kafka-password", Group: group, IsSecret: true,
		Usage: "SASL password or OAUTHBEARER token; prefer LEDGERFOLD_KAFKA_PASSWORD, which other users cannot see"},
	{Name: "kafka-ca", Group: group,
		Usage: "PEM file with the CA certificates for the brokers (default: the system's CAs)"},
}

// settingOf has the setting of the client that each of the other options stands for.
var settingOf = map[string]string{
	"kafka-security": kafka.SecurityProtocol,
	"kafka-sasl":     kafka.SASLMechanism,
	"kafka-user":     kafka.SASLUser,
	"kafka-password": kafka.SASLPassword,
	"kafka-ca":       kafka.TrustFile,
}

// Settings returns those of the file that kafka-config names, with the other options in their place.
func Settings(o *source.Options) (settings kafka.Settings, err error) {
	if file := o.Value(ConfigOption); file != "" {
		settings, err = kafka.ReadSettings(file)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, source.Missing(err)
		}
		if err != nil {
			return nil, err
		}
	}
	given := kafka.Settings{}
	for option, setting := range settingOf {
		if o.HasValue(option) {
			given[setting] = o.Value(option)
		}
	}
	return settings.With(given), nil
}

// connectionOf returns the Settings, and takes the secret of the registry from them if the options have no other.
func connectionOf(o *source.Options) (kafka.Settings, error) {
	settings, err := Settings(o)
	if o.Registry != "" {
		o.RegistrySecret = cmp.Or(o.RegistrySecret, settings.RegistrySecret(o.Registry))
	}
	return settings, err
}

// patternOf reads an address whose topic can have wildcards.
func patternOf(from string) (kafka.Address, error) {
	brokers, topic := path.Split(from)
	a, err := kafka.ParseAddress(brokers + strings.NewReplacer("*", "x", "?", "x").Replace(topic))
	if err != nil {
		_, err = kafka.ParseAddress(from) // in the words of the user
		return a, fmt.Errorf("%w; a pattern has * and ?, and is no regular expression", err)
	}
	a.Topic = topic
	return a, nil
}
