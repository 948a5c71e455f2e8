package kafka

import (
	"context"
)

// Cluster is a connection that the clients of many topics share, so that they log in once.
type Cluster struct {
	// Topics has the number of partitions of each topic that the user could see when it connected, without
	// Kafka's internal topics.
	Topics map[string]int

	client *Client
}

// ConnectCluster is Connect for all topics of some brokers, or of those in the settings. The caller closes it.
func ConnectCluster(ctx context.Context, brokers []string, s Settings) (*Cluster, error) {
	c := &Cluster{Topics: make(map[string]int)}
	list := func(client *Client, ctx context.Context) error {
		if err := client.kgo.Ping(ctx); err != nil {
			return client.explain(err)
		}
		topics, err := client.admin.ListTopics(ctx)
		for name, t := range topics {
			c.Topics[name] = len(t.Partitions)
		}
		return client.explain(err)
	}
	var err error
	if c.client, err = connect(ctx, Address{Brokers: brokers, Topic: "TOPIC"}, s, list); err != nil {
		return nil, err
	}
	return c, nil
}

// Client returns a client of a topic, which makes its first request in Ends. Close the cluster, and not the client.
func (c *Cluster) Client(topic string) *Client {
	return &Client{Address: Address{Brokers: c.client.Address.Brokers, Topic: topic}, kgo: c.client.kgo, admin: c.client.admin}
}

// Close ends the connections of all its clients.
func (c *Cluster) Close() { c.client.Close() }
