// Package connection has the options for connecting to a broker. The Kafka driver shares them with reader, which writes
// to Kafka and must not link a driver.
package connection

import (
	"errors"
	"io/fs"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/kafka"
)

const group = "Kafka options"

// KafkaConfig names a file with settings of the client.
const KafkaConfig = "kafka-config"

// KafkaOptions are the options that say how to connect to a kafka:// address.
var KafkaOptions = []source.Definition{
	{Name: KafkaConfig, Group: group,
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

// KafkaSettings returns the settings of the file that kafka-config names, with the other options in their place.
func KafkaSettings(o *source.Options) (settings kafka.Settings, err error) {
	if file := o.Value(KafkaConfig); file != "" {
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
