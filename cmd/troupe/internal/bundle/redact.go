package bundle

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
)

// Redactor consistently replaces sensitive names with pseudonyms. The zero value is ready to use.
type Redactor struct {
	pseudonyms map[string]string
	count      map[string]int
}

// labeledName matches a metric label or JSON field that contains a sensitive name.
var labeledName = regexp.MustCompile(
	`\b(topic|group|client_id|user|ip|rack|partition|kafka|certificate|Topic|Partition|Rack)"?\s*[=:]\s*"((?:[^"\\]|\\.)*)"`)

// pseudonymPrefixes maps labels to pseudonym prefixes. The default prefix is the label itself.
var pseudonymPrefixes = map[string]string{
	"client_id": "client",
	"Topic":     "topic",
	"Partition": "topic",
	"Rack":      "rack",
	"partition": "topic",
	"kafka":     "host",
}

// partitionSuffix matches the partition number in a name such as "orders-12".
var partitionSuffix = regexp.MustCompile(`-\d+$`)

// These patterns match host names and super users in troupe.yaml.
var (
	urlHost           = regexp.MustCompile(`://(?:[^/@\s"]*@)?([A-Za-z0-9_.\-]+)`)
	addressSetting    = regexp.MustCompile(`(?m)^\S*(?:join|peers|listen|advertised|voters|servers): ".*"$`)
	hostPort          = regexp.MustCompile(`([A-Za-z0-9_.\-]+):\d`)
	superUsersSetting = regexp.MustCompile(`(?m)^super\.users: "(.*)"$`)
)

// isLocalHost reports whether host is a loopback or wildcard address.
func isLocalHost(host string) bool {
	at, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && (at.IsLoopback() || at.IsUnspecified())
}

// pseudonymFor returns the pseudonym for name, allocating it on first use. A partition number or
// port is preserved.
func (n *Redactor) pseudonymFor(label, name string) string {
	kind, rest := label, ""
	if pseudonymPrefixes[label] != "" {
		kind = pseudonymPrefixes[label]
	}
	if strings.EqualFold(label, "partition") {
		rest = partitionSuffix.FindString(name)
	} else if label == "kafka" {
		rest = name[max(strings.LastIndexByte(name, ':'), 0):]
	}
	name = strings.TrimSuffix(name, rest)
	if name == "" || strings.HasPrefix(name, "__") || strings.Trim(name, "0123456789") == "" ||
		isLocalHost(strings.Trim(name, "[]")) {
		return name + rest // Internal, numeric and local names are not sensitive.
	}
	if n.pseudonyms == nil {
		n.pseudonyms, n.count = map[string]string{}, map[string]int{}
	}
	if n.pseudonyms[name] == "" {
		n.count[kind]++
		n.pseudonyms[name] = fmt.Sprintf("%s%d", kind, n.count[kind])
	}
	return n.pseudonyms[name] + rest
}

// CollectNames allocates pseudonyms for the names in the labels, URLs and settings in text.
func (n *Redactor) CollectNames(text string) {
	for _, m := range labeledName.FindAllStringSubmatch(text, -1) {
		n.pseudonymFor(m[1], m[2])
	}
	for _, m := range urlHost.FindAllStringSubmatch(text, -1) {
		n.pseudonymFor("host", m[1])
	}
	for _, line := range addressSetting.FindAllString(text, -1) {
		for _, m := range hostPort.FindAllStringSubmatch(line, -1) {
			n.pseudonymFor("host", m[1])
		}
	}
	n.redactSuperUsers(text)
}

// nameToken matches a possible topic name, host name or IPv4 address.
var nameToken = regexp.MustCompile(`[A-Za-z0-9_.\-]+`)

// ipv6 matches a possible IPv6 address, which nameToken would split at the colons.
var ipv6 = regexp.MustCompile(`[0-9A-Fa-f]*:[0-9A-Fa-f]*:[0-9A-Fa-f:.]*`)

// Redact replaces all collected names and non-local IP addresses in text with pseudonyms.
func (n *Redactor) Redact(text string) string {
	text = labeledName.ReplaceAllStringFunc(text, func(found string) string {
		m := labeledName.FindStringSubmatch(found)
		return strings.TrimSuffix(found, m[2]+`"`) + n.pseudonymFor(m[1], m[2]) + `"`
	})
	text = ipv6.ReplaceAllStringFunc(n.redactSuperUsers(text), n.redactIP)
	return nameToken.ReplaceAllStringFunc(text, func(w string) string {
		end := partitionSuffix.FindString(w)
		for _, of := range []string{w, strings.TrimSuffix(w, end)} {
			if other := n.pseudonyms[of]; other != "" {
				return other + w[len(of):]
			}
		}
		return n.redactIP(w)
	})
}

func (n *Redactor) redactIP(w string) string {
	if _, err := netip.ParseAddr(w); err != nil {
		return w
	}
	return n.pseudonymFor("ip", w)
}

func (n *Redactor) redactSuperUsers(text string) string {
	return superUsersSetting.ReplaceAllStringFunc(text, func(line string) string {
		var pseudonyms []string
		for user := range strings.SplitSeq(superUsersSetting.FindStringSubmatch(line)[1], ";") {
			pseudonyms = append(pseudonyms, n.pseudonymFor("user", strings.TrimPrefix(user, "User:")))
		}
		return fmt.Sprintf("super.users: %q", strings.Join(pseudonyms, ";"))
	})
}
