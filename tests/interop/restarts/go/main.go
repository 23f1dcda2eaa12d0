// The Go clients of the restart scenario. ../client_driver.ts describes their protocol.
package main

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"strings"
	"time"
)

// A target is a topic and the way to reach it.
type target struct {
	topic   string
	brokers []string
	tls     *tls.Config
}

// A library creates the clients of one Kafka library.
type library interface {
	consume()
	// newProducer returns a function that writes a value in a transaction.
	newProducer(id string) func(value string) error
	// newSender returns a function that sends a value, and calls done with the result.
	newSender(topic string, idempotent bool) func(value string, done func(error))
}

func main() {
	t := parseTarget(os.Args[2], os.Args[3])
	lib := map[string]library{"franz-go": franzLibrary{t}, "sarama": saramaLibrary{t}}[os.Args[1]]
	go lib.consume()
	producers := map[string]func(string) error{}
	for {
		var id, value string
		if _, err := fmt.Scanln(&id, &value); err != nil {
			return
		}
		if id == "plain" || id == "idempotent" {
			send := lib.newSender(t.topic+"-"+id, id == "idempotent")
			go stream(id, must(time.ParseDuration(value+"ms")), send)
			continue
		}
		if producers[id] == nil {
			producers[id] = lib.newProducer(id)
		}
		if err := producers[id](value); err != nil {
			delete(producers, id)
			fmt.Printf("failed %q\n", err)
		} else {
			fmt.Println("committed")
		}
	}
}

// stream sends consecutive numbers, and prints the result of each.
func stream(mode string, interval time.Duration, send func(string, func(error))) {
	for number := 0; ; number++ {
		value := fmt.Sprint(number)
		send(value, func(err error) {
			if err != nil {
				fmt.Printf("%s %s %q\n", mode, value, err)
			} else {
				fmt.Println(mode, value)
			}
		})
		time.Sleep(interval)
	}
}

func parseTarget(topic, encoded string) target {
	var settings map[string]string
	if err := json.Unmarshal([]byte(encoded), &settings); err != nil {
		log.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(settings["ssl.ca.location"])))
	pair := must(tls.LoadX509KeyPair(settings["ssl.certificate.location"], settings["ssl.key.location"]))
	config := &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}}
	return target{topic, strings.Split(settings["bootstrap.servers"], ","), config}
}

// reportError prints an error of a consumer, unless it is nil.
func reportError(err error) {
	if err != nil {
		fmt.Printf("error %q\n", err)
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
