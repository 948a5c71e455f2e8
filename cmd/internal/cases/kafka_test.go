package cases

import (
	"bufio"
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// TestATopicGoesToKafkaAndBack also follows the topic of Kafka, while a later copy to it continues.
func TestATopicGoesToKafkaAndBack(t *testing.T) {
	tier.Slow(t)
	broker := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "orders"))
	defer broker.Close()
	address := "kafka://" + broker.ListenAddrs()[0] + "/orders"
	p := newPrograms(t)
	p.run(`{"key":"a","value":"1","properties":[{"key":"h","value":"x"},{"key":"h","value":null}]}
{"key":"b","value":""}
{"key":"c","value":null}
{"value":"without a key"}
`, "compact", "ingest", "orders", "--create")
	printed := func(topics ...string) (lines []string) {
		for _, topic := range topics {
			out := p.run("", "reader", "read", topic, "--fields", "key,value,properties,publish_time")
			lines = append(lines, strings.FieldsFunc(out, func(r rune) bool { return r == '\n' })...)
		}
		slices.Sort(lines)
		return lines
	}

	if out := p.run("", "reader", "read", "orders", "--to", address); !strings.Contains(out, `"messages":4`) {
		t.Error(out)
	}
	follower := p.command("compact", "ingest", "copy", "--create", "--from", address, "--follow", "--interval", "10ms")
	out, err := follower.StdoutPipe()
	if err == nil {
		err = follower.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(out)
	follow := func(messages int) {
		for messages > 0 && lines.Scan() {
			var r struct{ Messages int }
			if err := json.Unmarshal(lines.Bytes(), &r); err != nil {
				t.Fatal(err)
			}
			messages -= r.Messages
		}
	}
	follow(4)
	p.run(`{"key":"a","value":"2"}`+"\n", "compact", "ingest", "orders")
	if out := p.run("", "reader", "read", "orders", "--to", address); !strings.Contains(out, `"messages":1`) {
		t.Error(out)
	}
	follow(1)
	if err := follower.Process.Signal(os.Interrupt); err != nil {
		t.Error(err)
	}
	if err := follower.Wait(); err == nil || follower.ProcessState.ExitCode() != 130 {
		t.Errorf("the follower ended with %v", err)
	}
	if got, want := printed("copy-partition-0", "copy-partition-1"), printed("orders"); !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// TestOneRecordOfALiveTopicDoesNotHoldBackTheOthers sends a header in Latin-1, which nobody can correct in Kafka.
func TestOneRecordOfALiveTopicDoesNotHoldBackTheOthers(t *testing.T) {
	broker := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	defer broker.Close()
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.ListenAddrs()...), kgo.DefaultProduceTopic("orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for _, r := range []*kgo.Record{
		{Key: []byte("a"), Value: []byte("1")},
		{Key: []byte("b"), Value: []byte("2"), Headers: []kgo.RecordHeader{{Key: "caf\xe9", Value: []byte("x")}}},
		{Key: []byte("c"), Value: []byte("3")},
	} {
		if err := client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	p := newPrograms(t)
	ingest := p.command("compact", "ingest", "orders", "--create", "--from", "kafka://"+broker.ListenAddrs()[0]+"/orders", "--rejects", "rejects")
	if out, err := ingest.Output(); err == nil || ingest.ProcessState.ExitCode() != 6 || !strings.Contains(string(out), `"rejected":1`) {
		t.Errorf("got %v, %s", err, out)
	}
	if out := p.run("", "reader", "read", "orders", "--fields", "id,key"); out != `{"id":"0:0","key":"a"}`+"\n"+`{"id":"0:2","key":"c"}`+"\n" {
		t.Error(out)
	}
	if out := p.run("", "reader", "read", "rejects", "--fields", "key,value,properties"); !strings.HasPrefix(out, `{"key":"b","value":"2","properties":[{"key":"café","value":"x"},`) {
		t.Error(out)
	}
	again := p.run("", "compact", "ingest", "orders", "--from", "kafka://"+broker.ListenAddrs()[0]+"/orders", "--rejects", "rejects")
	if !strings.Contains(again, `"already_ingested"`) {
		t.Error(again)
	}
}

// TestChangeEventsComeFromKafka has a TRUNCATE among them, which deletes what the import adds before it.
func TestChangeEventsComeFromKafka(t *testing.T) {
	broker := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "db.public.t"))
	defer broker.Close()
	address := "kafka://" + broker.ListenAddrs()[0] + "/db.public.t"
	p := newPrograms(t)
	p.run(`{"key":{"id":1},"value":{"before":null,"after":{"id":1},"op":"c"}}
{"value":{"before":null,"after":null,"op":"t"}}
{"key":{"id":2},"value":{"before":null,"after":{"id":2},"op":"c"}}
`, "compact", "ingest", "events", "--create")
	p.run("", "reader", "read", "events", "--to", address)
	p.run("", "compact", "ingest", "t", "--create", "--from", address, "--value", "debezium")
	if got, want := p.run("", "reader", "read", "t", "--latest", "--fields", "id,key"), `{"id":"0:2","key":"{\"id\":2}"}`+"\n"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestKeysFromValuesAskForMergedPartitions(t *testing.T) {
	broker := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "orders"))
	defer broker.Close()
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.ListenAddrs()...), kgo.DefaultProduceTopic("orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(t.Context(), &kgo.Record{Value: []byte(`{"id":1}`)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	from := "kafka://" + broker.ListenAddrs()[0] + "/orders"
	for topic, merges := range map[string]string{"apart": "false", "merged": "true"} {
		out, err := newPrograms(t).command("compact", "ingest", topic, "--create", "--from", from, "--key", "id", "--merge-partitions="+merges).CombinedOutput()
		if warns := strings.Contains(string(out), "another partition"); err != nil || warns != (topic == "apart") {
			t.Errorf("%s: got %v, %s", topic, err, out)
		}
	}
}
