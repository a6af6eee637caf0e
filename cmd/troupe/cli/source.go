package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/cmd/troupe/internal/configprovider"
	"github.com/troupe-mq/troupe/protocol/schema"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// SourceFlags selects a second cluster. It ignores the current profile and the TROUPE_X_ variables,
// so that the credentials of one cluster are never sent to the other.
type SourceFlags struct {
	brokers, profile string
	set              []string
}

// AddFlags adds the flags to c.
func (f *SourceFlags) AddFlags(c *cobra.Command) {
	c.Flags().StringVar(&f.brokers, "source", "", "comma-separated bootstrap servers of the source cluster")
	c.Flags().StringVar(&f.profile, "source-profile", "", "connection profile of the source cluster")
	c.Flags().StringArrayVar(&f.set, "source-opt", nil,
		"connection setting of the source cluster, as name=value (see -X)")
}

// IsSet reports whether any flag is set.
func (f *SourceFlags) IsSet() bool { return f.brokers != "" || f.profile != "" || len(f.set) > 0 }

// Resolve returns the connection settings, including the content of the files that they refer to.
func (f *SourceFlags) Resolve() (metadata.MirrorSource, error) {
	s, err := f.resolveSettings()
	if err != nil {
		return metadata.MirrorSource{}, err
	}
	return s.mirrorSource()
}

// BuiltInRegistry returns a client for the source's built-in registry, or ErrNoRegistry. It uses
// only the source's credentials. The caller must close the client.
func (f *SourceFlags) BuiltInRegistry(ctx context.Context, t *Tool) (*schema.Client, error) {
	const maxResponseBytes = 8 << 20
	s, err := f.resolveSettings()
	if err != nil {
		return nil, err
	}

	o, err := (&Tool{Version: t.Version, Timeout: defaultTimeout, resolved: s}).discoverRegistry(ctx)
	if err != nil {
		return nil, err
	}
	return schema.NewClient(*o, maxResponseBytes)
}

func (f *SourceFlags) resolveSettings() (settings, error) {
	s, flags := settings{}, settings{}
	if f.profile != "" {
		if err := s.applyProfile(f.profile); err != nil {
			return nil, err
		}
	}

	if err := flags.addPairs(f.set); err != nil {
		return nil, fmt.Errorf("--source-opt: %w", err)
	}
	s.override(flags)

	s["bootstrap.servers"] = cmp.Or(f.brokers, s["bootstrap.servers"])
	if s["bootstrap.servers"] == "" {
		return nil, errors.New("specify the source cluster with --source or --source-profile")
	}

	if err := configprovider.ResolveAll(s, os.Environ()); err != nil {
		return nil, fmt.Errorf("source connection settings: %w", err)
	}

	hasPassword := s["sasl.password"] != "" || s["sasl.password.file"] != ""
	if s["sasl.username"] != "" && !hasPassword && s.mechanism() != "OAUTHBEARER" {
		return nil, errors.New("the source user has no password: use --source-opt sasl.password.file=PATH")
	}
	if _, err := s.clientOptions(""); err != nil {
		return nil, fmt.Errorf("source connection settings: %w", err)
	}
	return s, nil
}

func (s settings) mirrorSource() (metadata.MirrorSource, error) {
	m, err := s.credentials()
	m.Brokers = splitAddresses(s["bootstrap.servers"])
	if err != nil || !m.TLS {
		return m, err
	}

	m.SkipVerify = s["enable.ssl.certificate.verification"] == "false"
	if s["ssl.certificate.location"] == "" {
		return m, nil
	}

	certificate, key, err := s.clientKeyPair()
	m.Certificate, m.Key = string(certificate), string(key)
	return m, err
}
