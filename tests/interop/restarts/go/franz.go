package main

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
)

// franzLibrary creates franz-go clients. Their transactions have no offsets,
// because the library adds only those of its own consumer.
type franzLibrary struct{ target }

func (l franzLibrary) connect(options ...kgo.Opt) *kgo.Client {
	return must(kgo.NewClient(append(options, kgo.SeedBrokers(l.brokers...), kgo.DialTLSConfig(l.tls))...))
}

func (l franzLibrary) consume() {
	client := l.connect(kgo.ConsumerGroup(l.topic), kgo.ConsumeTopics(l.topic))
	for {
		fetches := client.PollFetches(context.Background())
		reportError(fetches.Err())
		fetches.EachRecord(func(record *kgo.Record) { fmt.Printf("read %s\n", record.Value) })
		reportError(client.CommitUncommittedOffsets(context.Background()))
	}
}

func (l franzLibrary) newSender(topic string, idempotent bool) func(string, func(error)) {
	options := []kgo.Opt{kgo.DefaultProduceTopic(topic)}
	if !idempotent {
		options = append(options, kgo.DisableIdempotentWrite())
	}
	client := l.connect(options...)
	return func(value string, done func(error)) {
		client.Produce(context.Background(), kgo.StringRecord(value), func(_ *kgo.Record, err error) { done(err) })
	}
}

func (l franzLibrary) newProducer(id string) func(string) error {
	client := l.connect(kgo.TransactionalID(id), kgo.DefaultProduceTopic(l.topic))
	return func(value string) error {
		if err := client.BeginTransaction(); err != nil {
			return err
		}
		if err := client.ProduceSync(context.Background(), kgo.StringRecord(value)).FirstErr(); err != nil {
			return err
		}
		return client.EndTransaction(context.Background(), kgo.TryCommit)
	}
}
