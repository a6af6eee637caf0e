// Command go starts the given image with the Testcontainers Kafka module, prints its address and
// stops it when standard input closes.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"

	"github.com/testcontainers/testcontainers-go"
	"github.com/testcontainers/testcontainers-go/modules/kafka"
)

func main() {
	if err := run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	container, err := kafka.Run(ctx, os.Args[1], kafka.WithClusterID("test-cluster"))
	defer testcontainers.TerminateContainer(container)
	if err != nil {
		return err
	}
	brokers, err := container.Brokers(ctx)
	if err != nil {
		return err
	}
	fmt.Println(brokers[0])
	_, err = io.Copy(io.Discard, os.Stdin)
	return err
}
