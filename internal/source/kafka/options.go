package kafka

import (
	"cmp"
	"fmt"
	"path"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/connection"
	"github.com/ledgerfold/ledgerfold/kafka"
)

// connectionOf returns the settings of the client, and takes the secret of the registry from them if the options have no other.
func connectionOf(o *source.Options) (kafka.Settings, error) {
	settings, err := connection.KafkaSettings(o)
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
