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

	"github.com/troupe-mq/troupe/cmd/troupe/internal/bundle"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/config"
)

// told are what a node is asked for, by the names of the files.
var told = []struct{ file, path string }{
	{"status.json", "/admin/status"}, {"moves.json", "/admin/moves"}, {"ready.txt", "/readyz"}, {"metrics.txt", "/metrics"},
	// those that a node tells its own machine only
	{"stages.json", "/debug/stages"}, {"goroutines.txt", "/debug/pprof/goroutine?debug=1"}, {"memory.txt", "/debug/pprof/heap?debug=1"},
}

// bundleTime is how long a node may take to begin each answer, and bundleWhole to give all of them:
// nodes that hang are what bundles are made for.
const (
	bundleTime  = 10 * time.Second
	bundleWhole = time.Minute
)

func bundleCommand() *cobra.Command {
	a := &admin{}
	var output, file string
	var nodes []string
	var names bool
	c := &cobra.Command{
		Use: "bundle", Short: "Pack what nodes tell of themselves into a file for whoever is to help", Args: cobra.NoArgs,
		Long: `Asks nodes how they and the cluster are, for their metrics, and for where their time and memory go, and packs it into a file. There are
no records in it, no passwords, and unless --names is given no names: those of hosts, topics, groups, users and clients are others, the
same throughout. What a node tells its own machine only is missing from others. Look at it before you send it: tar xzf FILE.`,
		Example: "  troupe bundle\n  troupe bundle --node a.example:9094,b.example:9094 --config /etc/troupe/troupe.yaml",
		RunE: func(c *cobra.Command, _ []string) error {
			if len(nodes) == 0 {
				nodes = []string{a.address}
			}
			files, err := a.gather(c, nodes)
			if err != nil {
				return err
			}
			if file != "" {
				set, err := config.Load(config.Sources{File: file, Catalog: catalog, KeepPlaceholders: true})
				if err != nil {
					return fmt.Errorf("--config: %w", err)
				}
				files = append(files, bundle.File{Name: "config.yaml", Text: []byte(set.String())})
			}
			if !names {
				bundle.Redact(files)
			}
			return save(c, output, files)
		},
	}
	a.flag(c)
	c.Flags().StringSliceVar(&nodes, "node", nil, "metrics.listen of several nodes, instead of --address")
	c.Flags().StringVarP(&output, "output", "o", "", "the file to make, - for standard output (default: troupe-bundle-TIME.tar.gz)")
	c.Flags().StringVar(&file, "config", "", "put the settings of this troupe.yaml in, without passwords")
	c.Flags().BoolVar(&names, "names", false, "keep the names of hosts, topics, groups, users and clients")
	return c
}

// gather asks nodes. One that does not answer is named; if none does there is nothing to pack.
func (a *admin) gather(c *cobra.Command, nodes []string) (files []bundle.File, err error) {
	about := fmt.Sprintf("troupe %s\n%d processors, %d MiB of memory where this was made, at %s\n", versionLine(), runtime.NumCPU(), config.MachineMemory()>>20, time.Now().UTC().Format(time.RFC3339))
	answered := 0
	for i, node := range nodes {
		of := *a
		of.address, of.patience = node, bundleTime
		ctx, cancel := context.WithTimeout(c.Context(), bundleWhole)
		for _, x := range told {
			text, wrong := of.text(ctx, http.MethodGet, x.path, nil)
			if wrong != nil {
				line := fmt.Sprintf("%d/%s is missing: %v\n", i+1, x.file, wrong)
				about += line
				fmt.Fprint(c.ErrOrStderr(), line)
				err = cmp.Or(err, wrong)
				if errors.Is(wrong, errSilent) {
					break // it would be the same for all the others
				}
				continue
			}
			answered++
			files = append(files, bundle.File{Name: fmt.Sprintf("%d/%s", i+1, x.file), Text: text})
		}
		cancel()
	}
	if answered == 0 {
		return nil, err
	}
	return append(files, bundle.File{Name: "about.txt", Text: []byte(about)}), nil
}

func save(c *cobra.Command, output string, files []bundle.File) error {
	now := time.Now().UTC().Truncate(time.Second) // tar would round it up, into the future
	output = cmp.Or(output, "troupe-bundle-"+now.Format("20060102-150405")+".tar.gz")
	if output == "-" {
		if err := bundle.Write(c.OutOrStdout(), "troupe-bundle", files, now); err != nil {
			return failure{err}
		}
		return nil
	}
	f, err := os.OpenFile(output, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return failure{err}
	}
	err = bundle.Write(f, "troupe-bundle", files, now)
	if closed := f.Close(); err == nil {
		err = closed
	}
	if err != nil {
		_ = os.Remove(output) // half a bundle is none
		return failure{err}
	}
	fmt.Fprintln(c.OutOrStdout(), output)
	return nil
}
