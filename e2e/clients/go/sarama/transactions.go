package main

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/IBM/sarama"
)

// runTransactions runs count transactions as specified in e2e/clients/transaction_contract_test.go.
func runTransactions(config *sarama.Config, brokers []string, topic, group, count string) error {
	n, err := strconv.Atoi(count)
	if err != nil {
		return err
	}

	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	config.Producer.Idempotent = true
	config.Net.MaxOpenRequests = 1
	config.Producer.Partitioner = sarama.NewManualPartitioner
	config.Producer.Transaction.ID = "by-" + group
	producer, err := sarama.NewSyncProducer(brokers, config)
	if err != nil {
		return err
	}

	for i := range n {
		if err := runTransaction(producer, topic, group, i); err != nil {
			return fmt.Errorf("transaction %d: %w", i, err)
		}
	}
	return producer.Close()
}

func runTransaction(producer sarama.SyncProducer, topic, group string, i int) error {
	if err := producer.BeginTxn(); err != nil {
		return err
	}

	var messages []*sarama.ProducerMessage
	for p := range int32(3) {
		messages = append(messages, &sarama.ProducerMessage{
			Topic: topic, Partition: p, Value: sarama.StringEncoder(strconv.Itoa(i)),
		})
	}
	offsets := map[string][]*sarama.PartitionOffsetMetadata{topic: {{Partition: 0, Offset: int64(i + 1)}}}
	if err := errors.Join(producer.SendMessages(messages), producer.AddOffsetsToTxn(offsets, group)); err != nil {
		return err
	}

	if i%3 == 2 {
		return producer.AbortTxn()
	}
	return producer.CommitTxn()
}

// printCommitted prints count values with read_committed isolation.
func printCommitted(config *sarama.Config, brokers []string, topic, count string) error {
	n, err := strconv.Atoi(count)
	if err != nil {
		return err
	}

	config.Consumer.IsolationLevel = sarama.ReadCommitted
	consumer, err := sarama.NewConsumer(brokers, config)
	if err != nil {
		return err
	}

	got := make(chan *sarama.ConsumerMessage)
	for p := range int32(3) {
		from, err := consumer.ConsumePartition(topic, p, sarama.OffsetOldest)
		if err != nil {
			return err
		}
		go func() {
			for m := range from.Messages() {
				got <- m
			}
		}()
	}

	for range n {
		fmt.Println(string((<-got).Value))
	}
	return nil
}
