package bundle

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
)

// Names gives those that are somebody's another one, the same everywhere. The zero value knows
// none.
type Names struct {
	others map[string]string
	count  map[string]int
}

// labelled is a name where metrics and JSON have one.
var labelled = regexp.MustCompile(`\b(topic|group|client_id|user|ip|rack|partition|kafka|certificate|Topic|Partition|Rack)"?\s*[=:]\s*"((?:[^"\\]|\\.)*)"`)

// kinds are what the names behind a label are called; where it is not here, as the label is.
var kinds = map[string]string{"client_id": "client", "Topic": "topic", "Partition": "topic", "Rack": "rack", "partition": "topic", "kafka": "host"}

// number ends the name of a partition.
var number = regexp.MustCompile(`-\d+$`)

// Settings of a troupe.yaml say where things are, and who may do everything.
var (
	scheme    = regexp.MustCompile(`://(?:[^/@\s"]*@)?([A-Za-z0-9_.\-]+)`)
	addresses = regexp.MustCompile(`(?m)^\S*(?:join|peers|listen|advertised|voters|servers): ".*"$`)
	address   = regexp.MustCompile(`([A-Za-z0-9_.\-]+):\d`)
	users     = regexp.MustCompile(`(?m)^super\.users: "(.*)"$`)
)

// ours reports whether a host is the machine itself, or any.
func ours(host string) bool {
	at, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && (at.IsLoopback() || at.IsUnspecified())
}

// learn returns what a name is called from now on.
func (n *Names) learn(label, name string) string {
	kind, rest := label, ""
	if kinds[label] != "" {
		kind = kinds[label]
	}
	if strings.EqualFold(label, "partition") {
		rest = number.FindString(name)
	} else if label == "kafka" {
		rest = name[max(strings.LastIndexByte(name, ':'), 0):]
	}
	name = strings.TrimSuffix(name, rest)
	if name == "" || strings.HasPrefix(name, "__") || strings.Trim(name, "0123456789") == "" || ours(strings.Trim(name, "[]")) {
		return name + rest // the cluster's own, or no name
	}
	if n.others == nil {
		n.others, n.count = map[string]string{}, map[string]int{}
	}
	if n.others[name] == "" {
		n.count[kind]++
		n.others[name] = fmt.Sprintf("%s%d", kind, n.count[kind])
	}
	return n.others[name] + rest
}

// Learn takes the names that a text has where names stand.
func (n *Names) Learn(text string) {
	for _, m := range labelled.FindAllStringSubmatch(text, -1) {
		n.learn(m[1], m[2])
	}
	for _, m := range scheme.FindAllStringSubmatch(text, -1) {
		n.learn("host", m[1])
	}
	for _, line := range addresses.FindAllString(text, -1) {
		for _, m := range address.FindAllStringSubmatch(line, -1) {
			n.learn("host", m[1])
		}
	}
	n.hideUsers(text)
}

// word is what names of topics, hosts and addresses are made of.
var word = regexp.MustCompile(`[A-Za-z0-9_.\-]+`)

// ipv6 is what may be such an address: words have no colons.
var ipv6 = regexp.MustCompile(`[0-9A-Fa-f]*:[0-9A-Fa-f]*:[0-9A-Fa-f:.]*`)

// Hide puts other names in the place of those that were learned, wherever they are, and of all
// addresses.
func (n *Names) Hide(text string) string {
	text = labelled.ReplaceAllStringFunc(text, func(found string) string {
		m := labelled.FindStringSubmatch(found)
		return strings.TrimSuffix(found, m[2]+`"`) + n.learn(m[1], m[2]) + `"`
	})
	text = ipv6.ReplaceAllStringFunc(n.hideUsers(text), n.hideAddress)
	return word.ReplaceAllStringFunc(text, func(w string) string {
		end := number.FindString(w)
		for _, of := range []string{w, strings.TrimSuffix(w, end)} {
			if other := n.others[of]; other != "" {
				return other + w[len(of):]
			}
		}
		return n.hideAddress(w)
	})
}

func (n *Names) hideAddress(w string) string {
	if _, err := netip.ParseAddr(w); err != nil {
		return w
	}
	return n.learn("ip", w)
}

func (n *Names) hideUsers(text string) string {
	return users.ReplaceAllStringFunc(text, func(line string) string {
		var others []string
		for user := range strings.SplitSeq(users.FindStringSubmatch(line)[1], ";") {
			others = append(others, n.learn("user", strings.TrimPrefix(user, "User:")))
		}
		return fmt.Sprintf("super.users: %q", strings.Join(others, ";"))
	})
}
