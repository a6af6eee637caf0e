package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// serveCommands runs clients with default settings until the standard input is closed.
// e2e/clients/continuity_clients_test.go defines the commands and the output.
func serveCommands(brokers []kgo.Opt) error {
	producers := map[string]*kgo.Client{}

	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		words := strings.Fields(lines.Text())
		command, name := words[0], words[1]

		var err error
		switch command {
		case "producer":
			producers[name], err = newDefaultClient(brokers, name,
				kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.AllowAutoTopicCreation())
		case "consumer":
			err = startConsumer(brokers, name, words[2])
		case "send":
			err = sendRecord(producers[name], name, words[2], words[3], words[4])
		}
		if err != nil {
			return err
		}
	}
	return lines.Err()
}

func newDefaultClient(brokers []kgo.Opt, name string, options ...kgo.Opt) (*kgo.Client, error) {
	prefix := func() string { return time.Now().Format("15:04:05.000 ") + name + " " }
	logger := kgo.BasicLogger(os.Stderr, kgo.LogLevelInfo, prefix)
	return kgo.NewClient(slices.Concat(brokers, options, []kgo.Opt{kgo.WithLogger(logger)})...)
}

func sendRecord(producer *kgo.Client, name, topic, partition, id string) error {
	index, err := strconv.ParseInt(partition, 10, 32)
	if err != nil {
		return err
	}

	record := &kgo.Record{Topic: topic, Partition: int32(index), Value: []byte(id)}
	producer.Produce(context.Background(), record, func(_ *kgo.Record, err error) {
		if err != nil {
			fmt.Println(name, id, err)
		} else {
			fmt.Println(name, id)
		}
	})
	return nil
}

func startConsumer(brokers []kgo.Opt, name, topic string) error {
	consumer, err := newDefaultClient(brokers, name, kgo.ConsumerGroup(name), kgo.ConsumeTopics(topic))
	if err != nil {
		return err
	}

	go func() {
		retry := time.Tick(100 * time.Millisecond)
		for {
			fetches := consumer.PollFetches(context.Background())
			fetches.EachRecord(func(r *kgo.Record) { fmt.Println(name, string(r.Value)) })

			if err := fetches.Err(); err != nil {
				fmt.Println(name, "-", err)
				<-retry // A permanent error would cause a busy loop.
			}
		}
	}()
	return nil
}
