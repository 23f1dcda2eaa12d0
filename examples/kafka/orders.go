// Appends a record to the topic "orders" with Sarama 1.63, and reads it in a
// consumer group. Run it in the directory of the certificates (docs/kafka.md).
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"

	"github.com/IBM/sarama"
)

func main() {
	cert := must(tls.LoadX509KeyPair("root-client.pem", "root-client-key.pem"))
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile("ca.pem")))

	brokers, config := []string{"127.0.0.1:9092"}, sarama.NewConfig()
	config.Net.TLS.Enable = true
	config.Net.TLS.Config = &tls.Config{Certificates: []tls.Certificate{cert}, RootCAs: roots}
	config.Producer.Return.Successes = true
	config.Consumer.Offsets.Initial = sarama.OffsetOldest

	message := &sarama.ProducerMessage{Topic: "orders", Value: sarama.StringEncoder("hello")}
	if _, _, err := must(sarama.NewSyncProducer(brokers, config)).SendMessage(message); err != nil {
		panic(err)
	}
	group := must(sarama.NewConsumerGroup(brokers, "billing", config))
	defer group.Close()
	if err := group.Consume(context.Background(), []string{"orders"}, printer{}); err != nil {
		panic(err)
	}
}

type printer struct{}

func (printer) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (printer) Cleanup(sarama.ConsumerGroupSession) error { return nil }
func (printer) ConsumeClaim(s sarama.ConsumerGroupSession, c sarama.ConsumerGroupClaim) error {
	// The channel closes without a message when another partition ends the session.
	if message, ok := <-c.Messages(); ok {
		fmt.Println(string(message.Value))
		s.MarkMessage(message, "")
	}
	return nil
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
