package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/IBM/sarama"
)

// maxQueuedRecords exceeds the number of records that the test sends during a stall.
const maxQueuedRecords = 10_000

// serveCommands runs clients with default settings until the standard input is closed.
// e2e/clients/continuity_clients_test.go defines the commands and the output.
func serveCommands(brokers []string) error {
	sarama.Logger = log.New(os.Stderr, "", log.Lmicroseconds)
	queues := map[string]chan *sarama.ProducerMessage{}

	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		words := strings.Fields(lines.Text())
		command, name := words[0], words[1]

		switch command {
		case "producer", "idempotent-producer":
			queues[name] = make(chan *sarama.ProducerMessage, maxQueuedRecords)
			go runProducer(brokers, name, command == "idempotent-producer", queues[name])
		case "consumer":
			go runConsumer(brokers, name, words[2])
		case "send":
			partition, err := strconv.ParseInt(words[3], 10, 32)
			if err != nil {
				return err
			}
			queues[name] <- &sarama.ProducerMessage{
				Topic: words[2], Partition: int32(partition), Value: sarama.StringEncoder(words[4]),
			}
		}
	}
	return lines.Err()
}

func runProducer(brokers []string, name string, idempotent bool, queue <-chan *sarama.ProducerMessage) {
	config := sarama.NewConfig()
	config.Producer.Return.Successes = true
	config.Producer.Partitioner = sarama.NewManualPartitioner
	if idempotent {
		// Sarama rejects idempotence without the other two settings.
		config.Producer.Idempotent = true
		config.Producer.RequiredAcks = sarama.WaitForAll
		config.Net.MaxOpenRequests = 1
	}

	producer, err := sarama.NewAsyncProducer(brokers, config)
	if err != nil {
		fmt.Println(name, "-", err)
		return
	}

	go func() {
		for message := range queue {
			producer.Input() <- message
		}
	}()
	for {
		select {
		case message := <-producer.Successes():
			fmt.Println(name, message.Value)
		case failure := <-producer.Errors():
			fmt.Println(name, failure.Msg.Value, failure.Err)
		}
	}
}

func runConsumer(brokers []string, name, topic string) {
	member, err := sarama.NewConsumerGroup(brokers, name, sarama.NewConfig())
	if err != nil {
		fmt.Println(name, "-", err)
		return
	}

	printID := handler(func(m *sarama.ConsumerMessage) { fmt.Println(name, string(m.Value)) })
	for {
		if err := member.Consume(context.Background(), []string{topic}, printID); err != nil {
			fmt.Println(name, "-", err)
			<-time.After(time.Second)
		}
	}
}
