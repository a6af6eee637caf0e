// Command sarama is the github.com/IBM/sarama driver for e2e/clients/contract_test.go.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/IBM/sarama"
)

func main() {
	config := sarama.NewConfig()
	config.Version = sarama.MaxVersion
	if err := configureAuth(config); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}

	brokers := strings.Split(os.Args[2], ",")
	args := os.Args[3:]
	verbs := map[string]func() error{
		"topics":    func() error { return listTopics(config, brokers) },
		"create":    func() error { return createTopic(config, brokers, args[0]) },
		"produce":   func() error { return produce(config, brokers, args[0], args[1]) },
		"consume":   func() error { return consume(config, brokers, args[0], args[1]) },
		"transact":  func() error { return runTransactions(config, brokers, args[0], args[1], args[2]) },
		"committed": func() error { return printCommitted(config, brokers, args[0], args[1]) },
		"serve":     func() error { return serveCommands(brokers) },
	}
	if err := verbs[os.Args[1]](); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func listTopics(config *sarama.Config, brokers []string) error {
	admin, err := sarama.NewClusterAdmin(brokers, config)
	if err != nil {
		return err
	}

	all, err := admin.ListTopics()
	for name := range all {
		fmt.Println(name)
	}
	return errors.Join(err, admin.Close())
}

func createTopic(config *sarama.Config, brokers []string, topic string) error {
	admin, err := sarama.NewClusterAdmin(brokers, config)
	if err != nil {
		return err
	}

	err = admin.CreateTopic(topic, &sarama.TopicDetail{NumPartitions: 3, ReplicationFactor: 3}, false)
	return errors.Join(err, admin.Close())
}

func produce(config *sarama.Config, brokers []string, topic, codec string) error {
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true

	// Sarama rejects an idempotent producer with more than one request in flight.
	config.Producer.Idempotent = true
	config.Net.MaxOpenRequests = 1
	config.Producer.Retry.Max = 20 // the default of 3 retries at 100 ms may not outlast an election
	if err := config.Producer.Compression.UnmarshalText([]byte(codec)); err != nil {
		return err
	}

	producer, err := sarama.NewSyncProducer(brokers, config)
	if err != nil {
		return err
	}

	var messages []*sarama.ProducerMessage
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		key, value, _ := strings.Cut(lines.Text(), "\t")
		messages = append(messages, &sarama.ProducerMessage{
			Topic: topic, Key: sarama.StringEncoder(key), Value: sarama.StringEncoder(value),
		})
	}
	return errors.Join(producer.SendMessages(messages), producer.Close())
}

func consume(config *sarama.Config, brokers []string, topic, group string) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()

	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Return.Errors = true
	member, err := sarama.NewConsumerGroup(brokers, group, config)
	if err != nil {
		return err
	}

	go func() {
		for err := range member.Errors() {
			fmt.Fprintln(os.Stderr, err)
		}
	}()

	// Consume returns at each rebalance, and must be called again to rejoin.
	for ctx.Err() == nil && err == nil {
		err = member.Consume(ctx, []string{topic}, handler(printRecord))
	}
	return errors.Join(err, member.Close())
}

func printRecord(m *sarama.ConsumerMessage) {
	fmt.Printf("%d\t%d\t%s\t%s\n", m.Partition, m.Offset, m.Key, m.Value)
}

// handler processes and marks records. The session commits the marked offsets when it ends.
type handler func(*sarama.ConsumerMessage)

func (handler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (handler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (h handler) ConsumeClaim(s sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for {
		select {
		case m, ok := <-claim.Messages():
			if !ok {
				return nil
			}
			h(m)
			s.MarkMessage(m, "")
		case <-s.Context().Done():
			return nil
		}
	}
}
