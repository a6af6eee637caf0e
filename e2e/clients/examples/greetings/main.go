// Command greetings produces a record and prints the first record in the greetings topic.
// Start a local cluster, copy this file to an empty directory and run:
//
//	go mod init greetings
//	go get github.com/twmb/franz-go/pkg/kgo
//	go run .
package main

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	client, err := kgo.NewClient(kgo.SeedBrokers("localhost:9092"), kgo.ConsumeTopics("greetings"),
		kgo.AllowAutoTopicCreation())
	if err != nil {
		panic(err)
	}
	defer client.Close()
	hello := &kgo.Record{Topic: "greetings", Value: []byte("hello from Go")}
	if err := client.ProduceSync(context.Background(), hello).FirstErr(); err != nil {
		panic(err)
	}
	fmt.Println(string(client.PollFetches(context.Background()).Records()[0].Value))
}
