package program

import (
	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/connection"
	"github.com/ledgerfold/ledgerfold/kafka"
)

// OptionFlags returns a flag for each option of an import.
func OptionFlags(list []source.Definition) (flags []cli.Flag) {
	for _, d := range list {
		switch d.Kind {
		case source.Text:
			flags = append(flags, &cli.StringFlag{Name: d.Name, Category: d.Group, Usage: d.Usage, DefaultText: d.Default})
		case source.List:
			flag := ListFlag(d.Name, d.Usage)
			flag.Category = d.Group
			flags = append(flags, flag)
		case source.Switch:
			flags = append(flags, &cli.BoolFlag{Name: d.Name, Category: d.Group, Usage: d.Usage})
		case source.Number:
			flags = append(flags, &cli.Int64Flag{Name: d.Name, Category: d.Group, Usage: d.Usage, DefaultText: d.Default})
		}
	}
	return flags
}

// Options returns what the flags of OptionFlags say.
func (s *Session) Options(list []source.Definition) (o source.Options, err error) {
	for _, d := range list {
		if !s.Flags.IsSet(d.Name) {
			continue
		}
		for _, text := range s.OptionValues(d) {
			if err := d.Set(&o, text); err != nil {
				return o, err
			}
		}
	}
	return o, nil
}

// OptionValues returns the values of the flag of an option. Only a list has several.
func (s *Session) OptionValues(d source.Definition) []string {
	if d.Kind == source.List {
		return s.Flags.StringSlice(d.Name)
	}
	return []string{s.Flags.String(d.Name)}
}

// KafkaFlags say how to connect to a kafka:// address.
func KafkaFlags() []cli.Flag { return OptionFlags(connection.KafkaOptions) }

// KafkaSettings are those of KafkaFlags. A flag replaces the setting of the file.
func (s *Session) KafkaSettings() (kafka.Settings, error) {
	o, err := s.Options(connection.KafkaOptions)
	if err != nil {
		return nil, err
	}
	return connection.KafkaSettings(&o)
}
