package dev

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/troupe-mq/troupe/protocol/recordcodec"
	"github.com/troupe-mq/troupe/protocol/schema"
)

const registrySetting = "schema.registry.listen"

// registryURL returns the URL at which n serves the schema registry. It returns "" if the registry
// is disabled or the user configures its listener.
func (o *Options) registryURL(n Node) string {
	isListener := func(setting string) bool { return strings.HasPrefix(setting, registrySetting+"=") }
	if !o.Registry || inEnvironment(registrySetting) || slices.ContainsFunc(o.Set, isListener) {
		return ""
	}

	scheme := "http"
	port := n.Port + registryPortOffset
	if o.Secure != nil && o.Secure.options.TLS {
		scheme = "https"
	}
	if n.ID == 1 && o.RegistryPort != 0 && isPortFree(o.RegistryPort) {
		port = o.RegistryPort
	}
	return fmt.Sprintf("%s://127.0.0.1:%d", scheme, port)
}

// isPortFree reports whether a node can bind the port and would receive its connections. Binding
// alone can succeed while another server uses the IPv6 address or, on macOS, the wildcard address.
func isPortFree(port int) bool {
	if conn, err := net.DialTimeout("tcp", fmt.Sprintf("localhost:%d", port), time.Second); err == nil {
		conn.Close()
		return false
	}

	l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
	return err == nil && l.Close() == nil
}

const (
	demoSchemaTopic = "demo-payments"
	demoSchema      = `{"type":"record","name":"Payment","namespace":"demo","fields":[` +
		`{"name":"order","type":"long"},{"name":"cents","type":"int"}%s]}`
	demoAddedField = `,{"name":"currency","type":"string","default":"EUR"}`
)

// produceDemoPayments produces Avro records with the latest sample schema.
func (c *cluster) produceDemoPayments(ctx context.Context, client *kgo.Client) error {
	if err := createDemoTopic(ctx, client, demoSchemaTopic, 1); err != nil {
		return err
	}

	latest, err := c.registerDemoSchemas(ctx)
	if err != nil {
		return fmt.Errorf("register the schemas of %s: %w", demoSchemaTopic, err)
	}
	parsed, err := schema.Parse(latest.Type.String(), latest.Schema.Schema, nil)
	if err != nil {
		return err
	}

	order := 0
	return everyDemoTick(ctx, func() {
		order++
		text := fmt.Appendf(nil, `{"order":%d,"cents":%d,"currency":"USD"}`, order, 100+rand.N(20_000))
		data, _ := parsed.FromJSON(text) // matches the constant schema
		value := append(recordcodec.NewIdentifier(latest.ID), data...)
		client.TryProduce(ctx, &kgo.Record{Topic: demoSchemaTopic, Value: value}, nil)
	})
}

// registerDemoSchemas registers two versions unless they exist, and returns the second.
func (c *cluster) registerDemoSchemas(ctx context.Context) (latest sr.SubjectSchema, err error) {
	o := schema.Options{URL: c.nodes[0].RegistryURL, Timeout: readyTimeout}
	if s := c.options.Secure; s != nil {
		if o.TLS, err = s.clientTLS(); err != nil {
			return latest, err
		}
		if s.options.SASL {
			o.Login = s.users[0].Name + ":" + s.users[0].Password
		}
	}

	client, err := schema.NewClient(o, schema.MaxSchemaBytes)
	if err != nil {
		return latest, err
	}
	defer client.Close()

	for _, added := range []string{"", demoAddedField} {
		latest, err = client.CreateSchema(ctx, demoSchemaTopic+"-value",
			sr.Schema{Schema: fmt.Sprintf(demoSchema, added)})
		if err != nil {
			break
		}
	}
	return latest, err
}
