package health

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

func failing(topic, cause string) Change {
	return Change{Topic: topic, Source: "in", Health: Failing, Cause: cause, Command: "compact repair t", predicate: "is failing"}
}

func bodyFor(t *testing.T, address string, changes ...Change) (members map[string]any) {
	t.Helper()
	if err := json.Unmarshal(Notification(address, "s3://lake", changes), &members); err != nil {
		t.Fatal(err)
	}
	return members
}

func TestEachServiceGetsItsOwnMembers(t *testing.T) {
	for address, want := range map[string]string{
		"https://hooks.slack.com/services/a":              "changes store text",
		"https://discord.com/api/webhooks/1/a":            "allowed_mentions content flags",
		"https://discord.com/api/webhooks/1/a/slack":      "changes store text",
		"https://chat.googleapis.com/v1/spaces/a/message": "text",
		"https://a.webhook.office.com/webhookb2/b":        "attachments type",
		"https://a.westus.logic.azure.com:443/workflows":  "attachments type",
		"https://notdiscord.com/":                         "changes store text",
	} {
		body := bodyFor(t, address, failing("t", "bad input"))
		if got := strings.Join(slices.Sorted(maps.Keys(body)), " "); got != want || !strings.Contains(fmt.Sprint(body), "s3://lake") {
			t.Errorf("%s gets %v, want %s and the store", address, body, want)
		}
	}
}

func TestTheTextOfUsersStaysText(t *testing.T) {
	change := failing("<!channel>", "in `a\nwww.example.test")
	for address, want := range map[string]string{
		"https://hooks.slack.com/":     "Ledgerfold: `&lt;!channel&gt;` is failing: `in 'a www.example.test`. Run `compact repair t`. Store: `s3://lake`",
		"https://chat.googleapis.com/": "Ledgerfold: `‹!channel›` is failing: `in 'a www.example.test`. Run `compact repair t`. Store: `s3://lake`",
	} {
		if got := bodyFor(t, address, change)["text"]; got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

func TestOneCauseIsOneLineAndManyFitDiscord(t *testing.T) {
	var same, different []Change
	for i := range 50 {
		same = append(same, failing(fmt.Sprint("t", i), "no answer"))
		different = append(different, failing(fmt.Sprint("t", i), strings.Repeat(fmt.Sprint(i, "ü"), 500)))
	}
	if text := bodyFor(t, "", same...)["text"].(string); strings.Contains(text, "\n") || !strings.Contains(text, "49 more") {
		t.Errorf("got %s", text)
	}
	if text := bodyFor(t, "https://discord.com/", different...)["content"].(string); utf8.RuneCountInString(text) > 2000 {
		t.Errorf("Discord gets %d characters", utf8.RuneCountInString(text))
	}
}

func TestANotificationHasTheLostColumnsAndTheConditionsOfItsCommand(t *testing.T) {
	changes, _ := Changes(nil, []Judged{
		{Subject{Topic: "t"}, []Problem{{Kind: Failing, Summary: "a bad row"}, {Kind: Gone, Cause: LostColumn, Summary: "a is gone"}}},
		{Subject{Hold: "s"}, []Problem{{Kind: Stale, Cause: AbandonedHold, Command: "compact unsubscribe", Remedy: "if it is a mistake, put it back"}}},
	}, nil, true)
	text := bodyFor(t, "http://127.0.0.1/hook", changes...)["text"].(string)
	if !strings.Contains(text, "a is gone") || !strings.Contains(text, "put it back") {
		t.Error(text)
	}
}
