package broker

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"time"

	"github.com/troupe-mq/troupe/actors/broker/telemetry"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/security/audit"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// Config configures a broker. Only Node is required.
type Config struct {
	// Node configures the node and must include at least one client listener. The broker sets the
	// node's fatal error handler, tracer and client metrics receiver. A nil Logger disables
	// logging.
	Node node.Config
	// Environment provides the node's storage and peer transport. If nil, the node uses the disk
	// and TCP. See [InMemory] and [WithNetwork].
	Environment *node.Env
	// HTTP is the host:port on which to serve metrics, health checks, the admin API and the
	// console. Port 0 selects a free port. An empty value disables HTTP.
	HTTP string
	// HTTPS enables TLS on the HTTP listener. The certificate comes from the node setting
	// listener.name.https.ssl.keystore.location or, if that is unset, ssl.keystore.location.
	HTTPS bool
	// AdminToken is the bearer token that grants full access to the HTTP API. If it is set, all
	// endpoints except the health checks require authentication, even from the local machine.
	AdminToken string
	// PublicMetrics exempts /metrics from authentication and authorization.
	PublicMetrics bool
	// Audit configures the audit log, which is disabled if File is empty. The node ID, version and
	// logger are copied from Node.
	Audit audit.Options
	// Console is the access mode of the web console: [ConsoleAuto] (the default), [ConsoleOpen] or
	// [ConsoleOff].
	Console string
	// SchemaDecoder decodes records for the console. If it is nil, the console shows raw values.
	SchemaDecoder SchemaDecoder
	// FaultHandler, if not nil, serves fault injection endpoints under /dev/. Use it only for
	// testing.
	FaultHandler http.Handler
	// Telemetry configures metrics and traces and their export. The node ID, version and logger are
	// copied from Node.
	Telemetry telemetry.Options
	// StopTimeout limits the automatic shutdown after a failure. The default is 10 seconds.
	StopTimeout time.Duration
	// OnFatal, if not nil, is called once on the first fatal error. It runs synchronously on the
	// goroutine that detected the error, before that error triggers shutdown. It may exit the
	// process.
	OnFatal func(error)
}

// SchemaDecoder converts a key or value in Confluent's wire format to JSON. It must be safe for
// concurrent use. The Registry type of package protocol/schema implements it.
type SchemaDecoder interface {
	DecodeToJSON(ctx context.Context, data []byte) ([]byte, error)
}

// defaultStopTimeout is Config.StopTimeout's default.
const defaultStopTimeout = 10 * time.Second

// validateAndSetDefaults validates c and fills in its default and derived values.
func (c *Config) validateAndSetDefaults() error {
	if len(c.Node.Listeners) == 0 {
		return errors.New("broker: Config.Node.Listeners must contain at least one client listener")
	}
	if err := configdef.CheckResolved("admin.token", c.AdminToken); err != nil {
		return err
	}
	if c.Node.Logger == nil {
		c.Node.Logger = slog.New(slog.DiscardHandler)
	}
	if c.StopTimeout == 0 {
		c.StopTimeout = defaultStopTimeout
	}
	if c.Environment == nil {
		w := node.DefaultEnv()
		c.Environment = &w
	}
	if c.Telemetry.Partitions == "" {
		c.Telemetry.Partitions = telemetry.Auto
	}
	c.Node.HTTPS = c.HTTPS && c.HTTP != ""
	c.Audit.Node, c.Audit.Version, c.Audit.Logger = int32(c.Node.ID), c.Node.Version, c.Node.Logger
	c.Telemetry.NodeID, c.Telemetry.Version, c.Telemetry.Logger = int32(c.Node.ID), c.Node.Version, c.Node.Logger
	return nil
}
