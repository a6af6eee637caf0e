package broker

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/actors/broker/startup"
	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// validate returns an error for each invalid field. The defaults must already be applied.
func (c *Config) validate() error {
	var errs []error
	if err := configdef.CheckResolved("admin.token", c.AdminToken); err != nil {
		errs = append(errs, err)
	}

	check := func(field string, err error) {
		if err != nil {
			errs = append(errs, fmt.Errorf("broker: Config.%s: %w", field, err))
		}
	}
	require := func(field string, valid bool, rule string) {
		if !valid {
			check(field, errors.New(rule))
		}
	}

	_, isInitialMember := c.Peers[c.NodeID]
	require("NodeID", c.NodeID >= 0, "must not be negative")
	require("DataDir", c.DataDir != "", "must not be empty")
	require("Listeners", len(c.Listeners) > 0, "must contain at least one client listener")
	require("Peers", len(c.Peers) == 0 || isInitialMember, "must include this node; use Join for an existing cluster")
	require("RebuildBytesPerSecond", c.RebuildBytesPerSecond >= 0, "must not be negative")
	require("StopTimeout", c.StopTimeout > 0, "must not be negative")
	require("Console", slices.Contains([]string{ConsoleAuto, ConsoleOpen, ConsoleOff}, c.Console),
		"must be ConsoleAuto, ConsoleOpen or ConsoleOff")

	if c.MemoryLimit != 0 {
		check("MemoryLimit", startup.CheckMemory(c.MemoryLimit))
	}
	check("Disk.MinFreePercent", startup.CheckMinFreePercent(c.Disk.MinFreePercent))
	if c.Disk.ErasureDeadline != 0 {
		check("Disk.ErasureDeadline", startup.CheckErasureDeadline(c.Disk.ErasureDeadline))
	}

	var names []string
	for _, l := range c.Listeners {
		name := strings.ToUpper(l.Name)
		require("Listeners", name != "" && !slices.Contains(names, name), "each listener must have a unique name")
		names = append(names, name)
	}

	for _, setting := range slices.Sorted(maps.Keys(c.Settings)) {
		check("Settings", startup.CheckListenerPrefix(setting, names, c.Settings["listener.security.protocol.map"]))
	}
	for dir := range strings.SplitSeq(c.Settings[configdef.CordonedLogDirs], ",") {
		dir = strings.TrimSpace(dir)
		if dir != "" {
			check("Settings", startup.CheckCordonedDir(dir, c.DataDir))
		}
	}

	return errors.Join(errs...)
}

// checkListeners rejects insecure listeners on a new or secured data directory, and otherwise logs
// a warning. It must precede the creation of the store, after which the directory no longer counts
// as new. It also closes the peer ports of a secured single node.
func (b *Broker) checkListeners() error {
	c := &b.config
	peers := b.hooks.PeerSecurity
	all := startup.Listeners{
		Control: c.Control.Listen, Bulk: c.Bulk.Listen, AllowInsecure: c.Insecure,
		PeerTLSRequired: peers.Identity != nil && peers.Stage == transport.TLSRequired,
		HasPeers:        len(c.Peers) > 1 || len(c.Join) > 0,
		WarnOnly:        b.hooks.WarnInsecure, SecuredController: b.hooks.SecuredController,

		AllowAnonymousPeers: c.AllowAnonymousPeers,
	}
	for _, l := range c.Listeners {
		all.Clients = append(all.Clients,
			startup.Listener{Name: l.Name, Listen: l.Listen, AdvertisedHost: l.AdvertisedHost})
	}

	const allowInsecure = "  - Allow unauthenticated access: set Config.Insecure."
	result, err := all.Check(authn.Options{Settings: c.Settings, DataDir: c.DataDir}, startup.Remedies{
		Clients: "  - Require SASL or client certificates in Config.Settings.\n" +
			"  - Accept only local clients: bind Config.Listeners to localhost.\n" + allowInsecure,
		Peers: "  - Run the node with \"troupe server\", which supports mutual TLS between nodes.\n" +
			"  - If all nodes run on this machine, bind Config.Control and Config.Bulk to localhost.\n" + allowInsecure,
	})

	warn := func(warning string) { c.Logger.Warn("configuration warning", "warning", warning) }
	for _, w := range result.Warnings {
		warn(w)
	}

	b.nodeConfig.Security.RejectWhileAlone = result.RejectPeers
	b.nodeConfig.BeforeStart = func(storedImage func() (*metadata.Image, error)) error {
		warning, err := result.Protection.Enforce(metadata.NodeID(c.NodeID), storedImage)
		if warning != "" {
			warn(warning)
		}
		return err
	}
	b.isSecured = result.Secured
	return err
}
