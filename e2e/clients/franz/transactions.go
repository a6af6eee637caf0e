package main

import (
	"context"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// runTransactions runs count transactions as specified in e2e/clients/transaction_contract_test.go.
func runTransactions(brokers []kgo.Opt, topic, group, count string) error {
	n, err := strconv.Atoi(count)
	if err != nil {
		return err
	}

	cl, err := kgo.NewClient(append(brokers, kgo.TransactionalID("by-"+group), kgo.DefaultProduceTopic(topic),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		return err
	}
	defer cl.Close()

	for i := range n {
		if err := runTransaction(cl, topic, group, i); err != nil {
			return fmt.Errorf("transaction %d: %w", i, err)
		}
	}
	return nil
}

func runTransaction(cl *kgo.Client, topic, group string, i int) error {
	ctx := context.Background()
	if err := cl.BeginTransaction(); err != nil {
		return err
	}

	var records []*kgo.Record
	for p := range int32(3) {
		records = append(records, &kgo.Record{Partition: p, Value: fmt.Append(nil, i)})
	}
	if err := cl.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}

	if err := commitTxnOffset(ctx, cl, topic, group, int64(i+1)); err != nil {
		return err
	}

	commit := i%3 != 2
	return cl.EndTransaction(ctx, kgo.TransactionEndTry(commit))
}

// commitTxnOffset sends TxnOffsetCommit directly, because franz-go only commits offsets for a group
// that it has joined.
func commitTxnOffset(ctx context.Context, cl *kgo.Client, topic, group string, offset int64) error {
	id, epoch, err := cl.ProducerID(ctx)
	if err != nil {
		return err
	}

	r := kmsg.NewPtrTxnOffsetCommitRequest()
	r.TransactionalID = "by-" + group
	r.ProducerID = id
	r.ProducerEpoch = epoch
	r.Group = group
	r.Generation = -1

	known, err := kadm.NewClient(cl).ListTopics(ctx, topic)
	if err != nil {
		return err
	}
	part := kmsg.NewTxnOffsetCommitRequestTopicPartition()
	part.Offset = offset
	r.Topics = []kmsg.TxnOffsetCommitRequestTopic{
		{Topic: topic, TopicID: known[topic].ID, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{part}},
	}

	resp, err := r.RequestWith(ctx, cl)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// printCommitted prints values with read_committed isolation until it has printed at least count.
func printCommitted(brokers []kgo.Opt, topic, count string) error {
	n, err := strconv.Atoi(count)
	if err != nil {
		return err
	}

	cl, err := kgo.NewClient(append(brokers, kgo.ConsumeTopics(topic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
	if err != nil {
		return err
	}
	defer cl.Close()

	for n > 0 {
		fetched := cl.PollFetches(context.Background())
		if err := fetched.Err(); err != nil {
			return err
		}
		fetched.EachRecord(func(r *kgo.Record) {
			fmt.Println(string(r.Value))
			n--
		})
	}
	return nil
}
