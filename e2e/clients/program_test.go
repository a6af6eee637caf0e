//go:build clients

package clients

import (
	"os/exec"
	"strings"
)

// brokers are where a client is to begin.
type brokers interface{ Seeds() []string }

// program is a client that is a program in testdata. All of them take the same arguments:
//
//	topics BROKERS
//	create BROKERS TOPIC
//	produce BROKERS TOPIC CODEC
//	consume BROKERS TOPIC GROUP
func program(c brokers, command func(args ...string) *exec.Cmd) client {
	at := func() string { return strings.Join(c.Seeds(), ",") }
	return client{
		command: command,
		topics:  func() *exec.Cmd { return command("topics", at()) },
		create:  func(topic string) *exec.Cmd { return command("create", at(), topic) },
		produce: func(topic, codec string) *exec.Cmd { return command("produce", at(), topic, codec) },
		consume: func(topic, group string) *exec.Cmd { return command("consume", at(), topic, group) },
	}
}

// byConsumerProtocol has a client's members ask for the consumer protocol (KIP-848), as those
// programs do that know it.
func (cl client) byConsumerProtocol() client {
	consume := cl.consume
	cl.consume = func(topic, group string) *exec.Cmd {
		cmd := consume(topic, group)
		cmd.Env = append(cmd.Environ(), "GROUP_PROTOCOL=consumer")
		return cmd
	}
	return cl
}
