package compact

import (
	"context"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/push"
)

// hasDeprecatedMetrics reports whether a command also writes ledgerfold_<command>_X{topic} for each
// ledgerfold_X{command,topic}.
func hasDeprecatedMetrics(command string) bool {
	return slices.Contains([]string{"run", "ingest", "trim", "gc"}, command)
}

func (f *figures) registerDeprecated(r prometheus.Registerer, command string) {
	if hasDeprecatedMetrics(command) {
		old := *f
		old.doubts.Valid = false // it never had such a name
		old.registerAs(r, func(name, help string) (string, string) {
			return command + "_" + name, "Deprecated: use the series with the label command. " + help
		})
	}
}

// pushDeprecated pushes to the groups without the label command, which would otherwise keep their last
// values forever.
func (m *metrics) pushDeprecated(ctx context.Context, url string, list []figures) error {
	if !hasDeprecatedMetrics(m.command) {
		return nil
	}
	for i := range list {
		r := prometheus.NewRegistry()
		list[i].registerDeprecated(r, m.command)
		if err := push.New(url, "ledgerfold").Grouping("topic", list[i].topic).Gatherer(r).AddContext(ctx); err != nil {
			return err
		}
	}
	return nil
}
