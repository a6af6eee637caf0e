package cli

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// AdminSettings holds the connection settings for the HTTP admin API.
type AdminSettings struct {
	Addresses      []string // URLs or host:port; never empty
	TLS            *tls.Config
	ExpectTLS      bool // addresses without a scheme default to HTTPS
	Token          string
	User, Password string // Password is empty if no password login is configured
}

// adminPortOffset is the default distance from a node's first Kafka port to its HTTP port.
const adminPortOffset = 2

// ToolFromFlags returns a Tool with the parsed connection flags that c defines or inherits. If c is
// nil, only the environment and the profile apply.
func ToolFromFlags(c *cobra.Command) *Tool {
	if c == nil || c.Flag("config-opt") == nil {
		return &Tool{}
	}
	return &Tool{
		brokers: c.Flag("brokers").Value.String(),
		profile: c.Flag("profile").Value.String(),
		set:     c.Flag("config-opt").Value.(pflag.SliceValue).GetSlice(),
	}
}

// SASLUser returns the configured SASL user name, or "" if the tool does not use SASL or its
// settings are invalid.
func (t *Tool) SASLUser() string {
	s, err := t.resolveSettings()
	if err != nil || !s.usesSASL() {
		return ""
	}
	return s["sasl.username"]
}

// AdminSettings resolves the admin API settings. Non-empty arguments override all other sources.
func (t *Tool) AdminSettings(address, token, caFile string) (AdminSettings, error) {
	s, err := t.resolveSettings()
	if err != nil {
		return AdminSettings{}, err
	}

	a := AdminSettings{ExpectTLS: s.usesTLS() || caFile != "", Token: cmp.Or(token, s["admin.token"])}
	s["ssl.ca.location"] = cmp.Or(caFile, s["ssl.ca.location"])
	if a.TLS, err = s.tlsConfig(); err != nil {
		return a, err
	}

	// The admin API does not accept delegation tokens or AWS access keys.
	isUserPassword := s.mechanism() != "AWS_MSK_IAM" && !strings.EqualFold(s["sasl.tokenauth"], "true")
	if a.Token == "" && s.usesSASL() && isUserPassword {
		a.User = s["sasl.username"]
		if a.Password, err = s.secret("sasl.password"); err != nil {
			return a, err
		}
	}

	s["admin.url"] = cmp.Or(address, s["admin.url"])
	if s["admin.url"] == "" {
		node, err := t.findLocalNode()
		if err != nil {
			return a, err
		}
		if node != nil {
			s["admin.url"] = node.HTTP
		} else {
			t.addDevNodes(s)
		}
	}

	a.Addresses, err = s.adminAddresses()
	return a, err
}

// adminAddresses returns admin.url or, by default, addresses derived from the bootstrap servers.
func (s settings) adminAddresses() ([]string, error) {
	if strings.Contains(s["admin.url"], "@") { // An embedded password can contain commas.
		return []string{s["admin.url"]}, nil
	}
	all := splitAddresses(s["admin.url"])
	if len(all) > 0 {
		return all, nil
	}

	// Asking a broker for the address would fail during the outages in which operators most need
	// the admin API.
	for _, server := range splitAddresses(s["bootstrap.servers"]) {
		host, port, err := net.SplitHostPort(server)
		if err != nil {
			host, port = strings.Trim(server, "[]"), "9092"
		}
		if n, err := strconv.Atoi(port); err == nil {
			all = append(all, net.JoinHostPort(host, strconv.Itoa(n+adminPortOffset)))
		}
	}

	if len(all) == 0 {
		return nil, fmt.Errorf("cannot derive the admin API address from bootstrap.servers %q: set admin.url",
			redactValue("bootstrap.servers", s["bootstrap.servers"]))
	}
	return all, nil
}
