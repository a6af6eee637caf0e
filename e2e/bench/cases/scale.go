package cases

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

const scaleHelp = `For each partition count, start a new three-node cluster and create a topic with replication factor 3.
Measure creation time, idle resource use, latency at 1,000 records/s, unavailability after killing
one node, and that node's recovery time.`

// ScaleReport holds the results of the partition scaling benchmark.
type ScaleReport struct {
	Machine  measure.Machine  `json:"machine"`
	Versions measure.Versions `json:"versions"`
	Sizes    []*ScaleSample   `json:"sizes"`
}

// ScaleSample holds the metrics for one partition count.
type ScaleSample struct {
	Partitions int                `json:"partitions"`
	Figures    map[string]float64 `json:"figures"`
}

// ScaleCommand returns the partition scaling benchmark command.
func ScaleCommand() *cobra.Command {
	o := measure.Options{}
	var sizes []int
	c := &cobra.Command{
		Use:          "scale",
		Short:        "Measure topic creation, idle cost, latency, failover and restart with many partitions",
		Long:         scaleHelp,
		Args:         cobra.NoArgs,
		SilenceUsage: true,
		RunE: func(c *cobra.Command, _ []string) error {
			ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
			defer stop()
			s, err := runScale(ctx, &o, sizes)
			if s == nil || len(s.Sizes) == 0 {
				return err
			}
			s.print(c.OutOrStdout())
			return errors.Join(err, measure.Save(o.JSON, s))
		},
	}
	o.AddCommonFlags(c)
	c.Flags().IntSliceVar(&sizes, "sizes", []int{1000, 3000, 10000}, "partition counts to measure")
	c.Flags().StringVar(&o.JSON, "json", "", "write the results to this JSON file")
	return c
}

func runScale(ctx context.Context, o *measure.Options, sizes []int) (*ScaleReport, error) {
	if err := o.ValidateCommon(); err != nil {
		return nil, err
	}
	os.Setenv("E2E_BIN", o.Binary)
	os.Setenv("TMPDIR", o.Dir)
	s := &ScaleReport{Machine: measure.DescribeMachine(o.Dir)}
	var err error
	if s.Versions, err = measure.ReadVersions(o.Binary); err != nil {
		return nil, err
	}
	for _, n := range sizes {
		measure.Logf("%d partitions", n)
		err := measure.WithHost(func(h *measure.Host) error {
			b := measure.NewBench(o, cluster.New(h, 3, cluster.NoVerify()))
			formed, err := measureBootstrap(ctx, b)
			if err != nil {
				return err
			}
			scaleSample, err := partitionScaleWorkload(int32(n))(ctx, b)
			if err != nil {
				return err
			}
			for name, v := range scaleSample.Metrics {
				formed.Metrics[name] = v
			}
			s.Sizes = append(s.Sizes, &ScaleSample{n, formed.Metrics})
			return nil
		})
		if err != nil {
			return s, fmt.Errorf("%d partitions: %w", n, err) // return partial results
		}
	}
	return s, nil
}

// print writes one column for each number of partitions.
func (s *ScaleReport) print(w io.Writer) {
	fmt.Fprintf(w, "troupe %s, %s; %s, %d cores, %s, Linux %s, %s; load %s\n\n",
		s.Versions.Troupe, s.Versions.Go, s.Machine.CPU, s.Machine.Cores,
		s.Machine.Memory, s.Machine.Kernel, s.Machine.FileSystem, s.Machine.Load)
	t := measure.NewTable(w)
	fmt.Fprint(t, "partitions\t")
	for _, size := range s.Sizes {
		fmt.Fprintf(t, "%d\t", size.Partitions)
	}
	fmt.Fprintln(t)
	for _, r := range scaleRows {
		fmt.Fprintf(t, "%s, %s\t", r.title, r.unit)
		for _, size := range s.Sizes {
			fmt.Fprintf(t, "%.2f\t", size.Figures[r.key])
		}
		fmt.Fprintln(t)
	}
	t.Flush()
}
