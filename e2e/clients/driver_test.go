//go:build clients

package clients

import (
	"os/exec"
	"strings"
)

// seedProvider supplies bootstrap broker addresses.
type seedProvider interface{ Seeds() []string }

// newDriverClient returns a client backed by a driver program with these subcommands:
//
//	topics BROKERS
//	create BROKERS TOPIC
//	produce BROKERS TOPIC CODEC
//	consume BROKERS TOPIC GROUP
func newDriverClient(c seedProvider, command func(args ...string) *exec.Cmd) client {
	seeds := func() string { return strings.Join(c.Seeds(), ",") }
	return client{
		command: command,
		topics:  func() *exec.Cmd { return command("topics", seeds()) },
		create:  func(topic string) *exec.Cmd { return command("create", seeds(), topic) },
		produce: func(topic, codec string) *exec.Cmd { return command("produce", seeds(), topic, codec) },
		consume: func(topic, group string) *exec.Cmd { return command("consume", seeds(), topic, group) },
	}
}

// withConsumerProtocol returns a copy of cl whose consumers use KIP-848 if the driver supports it.
func (cl client) withConsumerProtocol() client {
	consume := cl.consume
	cl.consume = func(topic, group string) *exec.Cmd {
		cmd := consume(topic, group)
		cmd.Env = append(cmd.Environ(), "GROUP_PROTOCOL=consumer")
		return cmd
	}
	return cl
}
