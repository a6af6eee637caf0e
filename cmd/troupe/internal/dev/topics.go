package dev

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Topic is a topic to create at startup.
type Topic struct {
	Name       string
	Partitions int32 // -1 for the cluster default
}

// ParseTopics parses topics in the form NAME or NAME:PARTITIONS.
func ParseTopics(all []string) (topics []Topic, err error) {
	for _, s := range all {
		name, number, hasCount := strings.Cut(s, ":")
		t := Topic{Name: name, Partitions: -1}
		if hasCount {
			n, err := strconv.ParseInt(number, 10, 32)
			if err != nil || n < 1 {
				return nil, fmt.Errorf("%q is not NAME or NAME:PARTITIONS", s)
			}
			t.Partitions = int32(n)
		}
		topics = append(topics, t)
	}
	return topics, nil
}

// createTopics creates the topics that do not exist yet.
func (c *cluster) createTopics() error {
	client, err := c.newKafkaClient(c.nodes[0])
	if err != nil {
		return err
	}
	defer client.Close()

	for _, t := range c.options.Topics {
		resp, err := kadm.NewClient(client).CreateTopic(c.context, t.Partitions, -1, nil, t.Name)
		if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			return fmt.Errorf("topic %s: %w %s", t.Name, err, resp.ErrMessage)
		}
	}
	return nil
}
