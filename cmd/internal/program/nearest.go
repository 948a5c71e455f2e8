package program

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize/english"

	"github.com/ledgerfold/ledgerfold/internal/util/names"
)

// didYouMean returns the question for the nearest name, after which more text can follow.
// format shows the name.
func didYouMean(format, word string, known []string) string {
	nearest := names.Nearest(word, known)
	if nearest == "" {
		return ""
	}
	return "did you mean " + fmt.Sprintf(format, nearest) + "? "
}

// suggestTopic is like didYouMean, but prefers topics that have the name after a prefix, such as the schema in
// public.orders.
func suggestTopic(name string, topics []string) string {
	const maxShown = 3
	suffix := "." + strings.ToLower(name)
	var matches []string
	for _, topic := range topics {
		if strings.HasSuffix("."+strings.ToLower(topic), suffix) {
			matches = append(matches, strconv.Quote(topic))
		}
	}
	if len(matches) == 0 {
		return didYouMean("%q", name, topics)
	}
	if len(matches) > maxShown {
		others := len(matches) - (maxShown - 1)
		matches = append(matches[:maxShown-1], fmt.Sprintf("one of %d others", others))
	}
	return "did you mean " + english.WordSeries(matches, "or") + "? "
}

// Unknown returns the error for a word that is none of the names of a thing.
func Unknown(thing, word string, names []string) *UsageError {
	return Usagef("unknown %s %q", thing, word).WithHint("%sthe names are %s", didYouMean("%s", word, names), strings.Join(names, ", "))
}
