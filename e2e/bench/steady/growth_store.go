package steady

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/e2e/bench/growth"
	"github.com/troupe-mq/troupe/storage/badger"
)

// storeGrowth holds the flags of the growth command.
type storeGrowth struct {
	options
	sparseGB, realGB []float64
	appendGB         float64
	logs             int
	mibPerSecond     int64
}

// growthMergeDelay is shorter than a node's, so that merging reaches a steady state early in the run.
const growthMergeDelay = 5 * time.Second

// growthCommand returns the command that measures a store's costs against its size.
func growthCommand() *cobra.Command {
	g := &storeGrowth{}
	c := g.newCommand("growth", "Measure a store's startup, erasure, memory and write amplification against its size",
		g.run)

	f := c.Flags()
	f.Float64SliceVar(&g.sparseGB, "sparse-gb", []float64{68.72, 549.8, 4000},
		"sizes in GB, with a real index and sparse old values")
	f.Float64Var(&g.appendGB, "append-gb", 4, "real appends at each sparse size, in GB")
	f.Float64SliceVar(&g.realGB, "real-gb", nil, "use only real appends of these sizes in GB, and check the merging")
	f.IntVar(&g.logs, "logs", 1000, "number of logs")
	f.Int64Var(&g.mibPerSecond, "mib-per-second", 50, "maximum rate of the appends")
	c.MarkFlagsMutuallyExclusive("real-gb", "sparse-gb")
	c.MarkFlagsMutuallyExclusive("real-gb", "append-gb")

	c.AddCommand(nodeGrowthCommand())
	return c
}

func (g *storeGrowth) run(ctx context.Context) error {
	smallestGB := slices.Min(slices.Concat(g.sparseGB, g.realGB, []float64{g.appendGB}))
	if smallestGB <= 0 || g.mibPerSecond < 1 || g.logs < 2 || g.logs > 2000 {
		return errors.New("the sizes and --mib-per-second must be positive, and --logs between 2 and 2000")
	}

	s := &scaling{environment: g.describe(), Title: "Store growth with sparse old values", Columns: []string{
		"Stored, GB", "Index, MiB", "Startup, CPU s", "Startup reads, MiB", "Background scan, CPU s", "Erasure, CPU s",
		"Heap, MiB", "Peak resident memory, MiB", "Bytes written per byte",
	}}
	name, sizes := "growth-sparse", g.sparseGB
	isReal := len(g.realGB) > 0
	if isReal {
		name, sizes = "growth-real", g.realGB
		s.Title = "Store growth with real appends"
		s.Columns = append(s.Columns, "Appends, MiB/s", "Unmerged under load, MiB", "Merged pack, KiB", "Disk usage, GB")
	}
	defer func() { fmt.Print(s.markdown()) }()

	for _, gb := range sizes {
		Logf("measuring %g GB", gb)
		w := growth.Workload{
			History:     badger.SyntheticHistory{Logs: g.logs, Bytes: int64(gb * 1e9)},
			AppendBytes: int64(g.appendGB * 1e9), BytesPerSecond: g.mibPerSecond << 20, MergeDelay: growthMergeDelay,
		}
		if isReal {
			w.AppendBytes = w.History.Bytes
			w.History.Bytes = 0
		}

		r, err := w.Run(ctx, g.dir)
		if err != nil {
			return err
		}

		written := r.Append.Written + r.Startup.Written + r.IndexScan.Written + r.Merge.Written
		row := []float64{
			float64(r.StoredBytes) / 1e9, mib(r.IndexBytes), r.Startup.CPU.Seconds(), mib(r.Startup.Read),
			r.IndexScan.CPU.Seconds(), r.Erasure.CPU.Seconds(), mib(r.HeapBytes), mib(r.PeakResidentBytes),
			float64(written) / float64(w.AppendBytes),
		}
		if isReal {
			appendRate := mib(w.AppendBytes) / r.Append.Elapsed.Seconds()
			meanPackKiB := (r.Final.MergedBytes / max(r.Final.MergedPacks, 1)) >> 10
			row = append(row, appendRate, mib(r.AtCrash.UnmergedBytes), float64(meanPackKiB), float64(r.DiskBytes)/1e9)
			err = w.CheckMerging(r)
		}

		s.Rows = append(s.Rows, row)
		if err := errors.Join(err, g.save(name, s)); err != nil {
			return err
		}
	}
	return nil
}
