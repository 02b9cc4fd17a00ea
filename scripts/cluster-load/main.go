// Command cluster-load measures durable writes, with the same clients for etcd, the key-value bench and SQL.
//
// Usage: cluster-load etcd|raft|sql CLIENTS KEY_BYTES VALUE_BYTES SECONDS ADDRESS
//
// Each client has a connection to the leader, and one write in flight: a random key with a random value.
// The output is writes per second, and the 50th and 99th percentile of their latency in milliseconds.
package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	etcd "go.etcd.io/etcd/client/v3"
)

// Writes that end in this time do not count.
const warmUp = 2 * time.Second

type putFunc func(key, value []byte) error

func connect(ctx context.Context, protocol, address string) (putFunc, error) {
	switch protocol {
	case "etcd":
		client, err := etcd.New(etcd.Config{Endpoints: []string{address}})
		return func(key, value []byte) error {
			_, err := client.Put(ctx, string(key), string(value))
			return err
		}, err
	case "sql":
		conn, err := pgx.Connect(ctx, "postgresql://postgres@"+address+"/pyralog?sslmode=disable")
		return func(key, value []byte) error {
			_, err := conn.Exec(ctx, "INSERT INTO pairs VALUES ($1, $2)", key, value)
			return err
		}, err
	case "raft":
		conn, err := net.Dial("tcp", address)
		var request []byte
		return func(key, value []byte) error {
			request = binary.BigEndian.AppendUint32(request[:0], uint32(2+len(key)+len(value)))
			request = binary.BigEndian.AppendUint16(request, uint16(len(key)))
			request = append(append(request, key...), value...)
			if _, err := conn.Write(request); err != nil {
				return err
			}
			if _, err := io.ReadFull(conn, request[:1]); err != nil || request[0] == 1 {
				return err
			}
			return errors.New("the member does not lead")
		}, err
	}
	return nil, fmt.Errorf("unknown protocol %q", protocol)
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	if len(os.Args) != 7 {
		log.Fatal("usage: cluster-load etcd|raft|sql CLIENTS KEY_BYTES VALUE_BYTES SECONDS ADDRESS")
	}
	clients := make([]putFunc, must(strconv.Atoi(os.Args[2])))
	keyBytes, valueBytes := must(strconv.Atoi(os.Args[3])), must(strconv.Atoi(os.Args[4]))
	duration := time.Duration(must(strconv.Atoi(os.Args[5]))) * time.Second
	time.AfterFunc(duration+time.Minute, func() { log.Fatal("the server does not respond") })
	for i := range clients {
		clients[i] = must(connect(context.Background(), os.Args[1], os.Args[6]))
	}
	start := time.Now().Add(warmUp)
	latencies := make([][]time.Duration, len(clients))
	var running sync.WaitGroup
	for i, put := range clients {
		running.Go(func() {
			var seed [32]byte
			binary.BigEndian.PutUint64(seed[:], rand.Uint64())
			random, pair := rand.NewChaCha8(seed), make([]byte, keyBytes+valueBytes)
			for {
				random.Read(pair)
				sent := time.Now()
				must(0, put(pair[:keyBytes], pair[keyBytes:]))
				if elapsed := time.Since(start); elapsed > duration {
					return
				} else if elapsed > 0 {
					latencies[i] = append(latencies[i], time.Since(sent))
				}
			}
		})
	}
	running.Wait()
	all := slices.Concat(latencies...)
	slices.Sort(all)
	millis := func(percent int) float64 { return all[len(all)*percent/100].Seconds() * 1e3 }
	fmt.Printf("%.0f %.1f %.1f\n", float64(len(all))/duration.Seconds(), millis(50), millis(99))
}
