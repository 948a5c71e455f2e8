package pipeline

import "testing"

func TestKeptKeyIndexesStayWithinTheMemoryLimit(t *testing.T) {
	const memory = 512 << 20
	topics, c := []string{"a", "b", "c"}, new(indexCache)
	c.begin(topics, memory)
	for _, topic := range topics {
		if _, room := c.take(topic, memory/10); room > 0 {
			t.Errorf("%s gets %d bytes that the turns of the cycle have already", topic, room)
		}
	}
	if reserved := c.begin(topics, memory); reserved != memory/cacheShare {
		t.Errorf("the cache has %d bytes, want %d", reserved, memory/cacheShare)
	}
	if reserved := c.begin(nil, memory); reserved > 0 {
		t.Errorf("deleted topics have %d bytes", reserved)
	}
}
