package pipeline

import (
	"encoding/json"
	"testing"
)

func TestANameCannotMentionAChannel(t *testing.T) {
	var message struct{ Text string }
	body := notification([]healthChange{{Topic: "<!channel>", Health: "ok"}})
	if err := json.Unmarshal(body, &message); err != nil || message.Text != "Ledgerfold: &lt;!channel&gt; is ok again." {
		t.Errorf("got %s, %v", body, err)
	}
}
