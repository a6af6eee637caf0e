package dev

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Topic is one that is there when the cluster is ready.
type Topic struct {
	Name       string
	Partitions int32 // -1: as many as the cluster's settings say
}

// ParseTopics reads topics written as NAME or NAME:PARTITIONS.
func ParseTopics(all []string) (topics []Topic, err error) {
	for _, s := range all {
		name, number, counted := strings.Cut(s, ":")
		t := Topic{name, -1}
		if counted {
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

// create makes the topics that are not there from an earlier run.
func create(ctx context.Context, address string, topics []Topic) error {
	if len(topics) == 0 {
		return nil
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(address))
	if err != nil {
		return err
	}
	defer client.Close()
	for _, t := range topics {
		made, err := kadm.NewClient(client).CreateTopic(ctx, t.Partitions, -1, nil, t.Name)
		if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			return fmt.Errorf("topic %s: %w %s", t.Name, err, made.ErrMessage)
		}
	}
	return nil
}
