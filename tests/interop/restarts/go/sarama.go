package main

import (
	"context"
	"fmt"

	"github.com/IBM/sarama"
)

// saramaLibrary creates Sarama clients, and handles the sessions of their consumer group.
type saramaLibrary struct{ target }

func (l saramaLibrary) newConfig() *sarama.Config {
	config := sarama.NewConfig()
	config.Net.TLS.Enable = true
	config.Net.TLS.Config = l.tls
	return config
}

func (l saramaLibrary) consume() {
	config := l.newConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	group := must(sarama.NewConsumerGroup(l.brokers, l.topic, config))
	for {
		reportError(group.Consume(context.Background(), []string{l.topic}, l))
	}
}

func (saramaLibrary) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (saramaLibrary) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (saramaLibrary) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		fmt.Printf("read %s\n", message.Value)
		session.MarkMessage(message, "")
	}
	return nil
}

func (l saramaLibrary) newSender(topic string, idempotent bool) func(string, func(error)) {
	config := l.newConfig()
	config.Producer.Return.Successes = true
	if idempotent {
		config.Net.MaxOpenRequests = 1
		config.Producer.Idempotent = true
		config.Producer.RequiredAcks = sarama.WaitForAll
	}
	producer := must(sarama.NewSyncProducer(l.brokers, config))
	return func(value string, done func(error)) {
		_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder(value)})
		done(err)
	}
}

func (l saramaLibrary) newProducer(id string) func(string) error {
	// Sarama requires these settings of a synchronous transactional producer.
	config := l.newConfig()
	config.Net.MaxOpenRequests = 1
	config.Producer.Idempotent = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	config.Producer.Transaction.ID = id
	producer := must(sarama.NewSyncProducer(l.brokers, config))
	return func(value string) error {
		if err := producer.BeginTxn(); err != nil {
			return err
		}
		message := &sarama.ProducerMessage{Topic: l.topic, Value: sarama.StringEncoder(value)}
		if _, _, err := producer.SendMessage(message); err != nil {
			return err
		}
		if err := producer.AddMessageToTxn(&sarama.ConsumerMessage{Topic: l.topic}, id, nil); err != nil {
			return err
		}
		return producer.CommitTxn()
	}
}
