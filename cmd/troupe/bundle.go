package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"runtime"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/actors/monitoring/cgroup"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/bundle"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/config"
)

// bundleEndpoints lists the bundle's files, the endpoints that provide them and their redaction.
var bundleEndpoints = []struct {
	file, path string
	redact     func(*bundle.Redactor, []byte) []byte
}{
	{"status.json", "/admin/status", (*bundle.Redactor).JSON},
	{"moves.json", "/admin/moves", (*bundle.Redactor).JSON},
	{"ready.txt", "/readyz", (*bundle.Redactor).Readiness},
	{"metrics.txt", "/metrics", (*bundle.Redactor).Metrics},
	// These endpoints accept only local clients.
	{"stages.json", "/debug/stages", (*bundle.Redactor).JSON},
	{"goroutines.txt", "/debug/pprof/goroutine?debug=1", (*bundle.Redactor).Profile},
	{"memory.txt", "/debug/pprof/heap?debug=1", (*bundle.Redactor).Profile},
}

// Timeouts for each response header and for all requests to one node. Bundles are often collected
// from hung nodes.
const (
	bundleResponseTimeout = 10 * time.Second
	bundleNodeTimeout     = time.Minute
)

func bundleCommand() *cobra.Command {
	a := &adminClient{}
	var output, file string
	var nodes []string
	var keepNames bool
	c := &cobra.Command{
		Use: "bundle", Short: "Collect node diagnostics into a support bundle", Args: cobra.NoArgs,
		Long: `Collect cluster status, metrics and runtime profiles into an archive. The bundle contains no records or passwords.
Unless you pass --keep-names, names are replaced by consistent pseudonyms, and addresses and free text are removed.
Profiles are available only from nodes on this machine. Review the bundle before sharing it: tar xzf FILE.`,
		Example: "  troupe bundle\n  troupe bundle --node a.example:9094,b.example:9094 --config /etc/troupe/troupe.yaml",
		RunE: func(c *cobra.Command, _ []string) error {
			if len(nodes) == 0 {
				s, err := a.settings()
				if err != nil {
					return err
				}
				nodes = s.Addresses
			}

			var redactor *bundle.Redactor
			if !keepNames {
				redactor = new(bundle.Redactor)
			}
			files, err := a.collectDiagnostics(c, nodes, redactor)
			if err != nil {
				return err
			}

			if file != "" {
				set, err := config.Load(config.Sources{File: file, Catalog: catalog, KeepPlaceholders: true})
				if err != nil {
					return fmt.Errorf("--config: %w", err)
				}
				text := []byte(set.String())
				if redactor != nil {
					text = redactor.Config(text)
				}
				files = append(files, bundle.File{Name: "config.yaml", Text: text})
			}
			return saveBundle(c, output, files)
		},
	}

	a.addFlags(c)
	a.addConnectionFlags(c)
	c.Flags().StringSliceVar(&nodes, "node", nil,
		"HTTP addresses (http.listen) of the nodes to collect from; overrides --address")
	c.Flags().StringVarP(&output,
		"output", "o", "", "output file, or - for standard output (default: troupe-bundle-TIME.tar.gz)")
	c.Flags().StringVar(&file, "config", "", "troupe.yaml to include, with passwords redacted")
	c.Flags().BoolVar(&keepNames, "keep-names", false, "do not redact host, topic, group, user and client names")
	return c
}

// collectDiagnostics fetches bundleEndpoints from each node. It reports individual failures and
// returns an error only if nothing was collected. A nil redactor disables redaction.
func (a *adminClient) collectDiagnostics(
	c *cobra.Command, nodes []string, redactor *bundle.Redactor,
) (files []bundle.File, err error) {
	about := fmt.Sprintf("troupe %s\ncollected on a machine with %d CPUs and %d MiB of memory at %s\n", versionLine(),
		runtime.NumCPU(), cgroup.MachineMemory()>>20, time.Now().UTC().Format(time.RFC3339))

	collected := 0
	for i, node := range nodes {
		client := *a
		client.address = node
		client.responseTimeout = bundleResponseTimeout
		ctx, cancel := context.WithTimeout(c.Context(), bundleNodeTimeout)

		for _, endpoint := range bundleEndpoints {
			text, fetchErr := client.requestBytes(ctx, http.MethodGet, endpoint.path, nil)
			if fetchErr != nil {
				line := fmt.Sprintf("%d/%s is missing: %v\n", i+1, endpoint.file, fetchErr)
				fmt.Fprint(c.ErrOrStderr(), line)
				if redactor != nil { // Errors can contain host, user and topic names.
					line = fmt.Sprintf("%d/%s is missing\n", i+1, endpoint.file)
				}
				about += line
				err = cmp.Or(err, fetchErr)
				if errors.Is(fetchErr, errNoResponse) {
					break // The remaining requests to this node would also fail.
				}
				continue
			}

			collected++
			if redactor != nil {
				text = endpoint.redact(redactor, text)
			}
			files = append(files, bundle.File{Name: fmt.Sprintf("%d/%s", i+1, endpoint.file), Text: text})
		}
		cancel()
	}

	if collected == 0 {
		return nil, err
	}
	return append(files, bundle.File{Name: "about.txt", Text: []byte(about)}), nil
}

func saveBundle(c *cobra.Command, output string, files []bundle.File) error {
	now := time.Now().UTC().Truncate(time.Second) // tar could round the time up into the future.
	output = cmp.Or(output, "troupe-bundle-"+now.Format("20060102-150405")+".tar.gz")
	if output == "-" {
		if err := bundle.Write(c.OutOrStdout(), "troupe-bundle", files, now); err != nil {
			return runtimeError{err}
		}
		return nil
	}

	f, err := os.OpenFile(output, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return runtimeError{fmt.Errorf("%w: select another file with --output, or use `--output - > FILE`", err)}
	}

	err = bundle.Write(f, "troupe-bundle", files, now)
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	if err != nil {
		_ = os.Remove(output) // Do not leave a partial bundle.
		return runtimeError{err}
	}

	fmt.Fprintln(c.OutOrStdout(), output)
	return nil
}
