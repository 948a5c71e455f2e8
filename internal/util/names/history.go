package names

import "strings"

// The history of a topic has the topic's name and a suffix. That is the dotted one if another topic needs the usual name, as the
// table orders_history does beside orders. The two also differ in catalogs that turn a dot into an underscore.
const (
	HistorySuffix       = "_history"
	DottedHistorySuffix = ".changes"
)

// Histories returns the names that the history of a topic can have, the usual one first.
func Histories(topic string) []string {
	return []string{topic + HistorySuffix, topic + DottedHistorySuffix}
}

// Origin returns the topic whose history would have a name. If no history can have that name, it returns the name and false.
func Origin(history string) (topic string, mayBeHistory bool) {
	if topic, mayBeHistory = strings.CutSuffix(history, HistorySuffix); mayBeHistory {
		return topic, true
	}
	return strings.CutSuffix(history, DottedHistorySuffix)
}
