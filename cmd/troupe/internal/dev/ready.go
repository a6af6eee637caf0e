package dev

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"
)

// Local is a cluster that is ready, as programs are told of it.
type Local struct {
	Bootstrap string      `json:"bootstrap_servers"` // with commas
	Brokers   []string    `json:"brokers"`           // host:port
	Nodes     []LocalNode `json:"nodes"`
	Faults    string      `json:"faults"` // the URL of what the nodes can be made to suffer
	Secure    *Door       `json:"secure,omitempty"`
}

// LocalNode is one of its nodes.
type LocalNode struct {
	ID      int    `json:"id"`
	Kafka   string `json:"kafka"` // host:port
	HTTP    string `json:"http"`  // the URL of health, metrics and operation
	Process int    `json:"process"`
}

func (c *cluster) local(nodes []Node) (l Local) {
	for _, n := range nodes {
		l.Brokers = append(l.Brokers, n.kafka())
		l.Nodes = append(l.Nodes, LocalNode{n.ID, n.kafka(), fmt.Sprintf("http://127.0.0.1:%d", n.Port+httpPort), c.children[n.ID].cmd.Process.Pid})
	}
	l.Faults = "http://" + c.options.door()
	if s := c.options.Secure; s != nil {
		var secure []string
		for _, n := range nodes {
			secure = append(secure, fmt.Sprintf("127.0.0.1:%d", n.Port+securePort))
		}
		l.Secure = new(s.door(secure))
	}
	l.Bootstrap = strings.Join(l.Brokers, ",")
	return l
}

func (n Node) kafka() string { return fmt.Sprintf("127.0.0.1:%d", n.Port) }

// announce says that the cluster is ready: to a program where it is, to a person what can be done
// now.
func (c *cluster) announce(nodes []Node, took time.Duration) error {
	l := c.local(nodes)
	if c.options.Ready != nil {
		return json.NewEncoder(c.options.Ready).Encode(l)
	}
	c.out.print(c.welcome(l, took))
	return nil
}

func (c *cluster) welcome(l Local, took time.Duration) string {
	var table []string
	for _, n := range l.Nodes {
		table = append(table, fmt.Sprintf("  node %d: Kafka %s, health %s/readyz, process %d", n.ID, n.Kafka, n.HTTP, n.Process))
	}
	first, own := l.Brokers[0], ""
	if c.options.FirstMessage != nil {
		own = c.options.FirstMessage(first) + "\n"
	}
	return fmt.Sprintf(`
ready in %.1f s. Bootstrap servers: %s
%s

%sOr with any other client of Kafka:
  echo hello | kcat -b %s -t greetings -P
  kafka-console-consumer.sh --bootstrap-server %s --topic greetings --from-beginning

kill -9 a node to see the others go on: it is started again. What else it can suffer: curl %s
Ctrl-C stops the cluster; its data stays.
`, took.Seconds(), l.Bootstrap, strings.Join(table, "\n"), own, first, first, l.Faults)
}
