package brokers

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

type apiRow struct {
	Key     int16   `json:"key"`
	Name    string  `json:"name"`
	Min     int16   `json:"min"`
	Max     int16   `json:"max"`
	Brokers []int32 `json:"brokers"`
}

func brokerAPIs(t *cli.Tool) *cobra.Command {
	var release bool
	c := &cobra.Command{
		Use: "apis", Aliases: []string{"api-versions"}, Short: "Which requests the brokers know, and in which versions", Args: cobra.NoArgs,
		Long: "Lists the requests that the brokers know. Where brokers differ, as they do while a cluster is upgraded, a request has several rows.\n\n" +
			"--release guesses from them which release of Kafka each broker is: the protocol has no way to ask. Of a broker that is not Apache\n" +
			"Kafka, as Troupe is not, the guess says little: `troupe cluster status` has the versions of Troupe's nodes.",
		Example: "  troupe broker apis\n  troupe broker apis --release    # which brokers an upgrade of Kafka has reached",
		RunE: t.Ask(func(ctx context.Context, s *cli.Session, _ []string) error {
			all, err := s.Admin.ApiVersions(ctx)
			if err != nil {
				return err
			}
			told, failed := answered(all)
			if release {
				return errors.Join(s.PrintRows(releaseRows(told)), failed)
			}
			return errors.Join(s.PrintRows(apiRows(told)), failed)
		}),
	}
	c.Flags().BoolVar(&release, "release", false, "only a guess at each broker's release of Kafka")
	return c
}

// answered are the brokers that have told their versions; the error names the others.
func answered(all kadm.BrokersApiVersions) (told []kadm.BrokerApiVersions, err error) {
	var failed []cli.Result
	for _, b := range all.Sorted() {
		if b.Err != nil {
			failed = append(failed, cli.NewResult("broker "+strconv.Itoa(int(b.NodeID)), "", b.Err, ""))
		} else {
			told = append(told, b)
		}
	}
	return told, cli.JoinFailures(failed)
}

type releaseRow struct {
	Broker int32  `json:"broker"`
	Guess  string `json:"guess"`
}

func releaseRows(told []kadm.BrokerApiVersions) (rows []releaseRow) {
	for _, b := range told {
		rows = append(rows, releaseRow{b.NodeID, b.VersionGuess()})
	}
	return rows
}

func apiRows(told []kadm.BrokerApiVersions) (rows []apiRow) {
	for _, b := range told {
		b.EachKeySorted(func(key, low, high int16) {
			i := slices.IndexFunc(rows, func(r apiRow) bool { return r.Key == key && r.Min == low && r.Max == high })
			if i < 0 {
				i, rows = len(rows), append(rows, apiRow{Key: key, Name: kmsg.NameForKey(key), Min: low, Max: high})
			}
			rows[i].Brokers = append(rows[i].Brokers, b.NodeID)
		})
	}
	slices.SortStableFunc(rows, func(a, b apiRow) int { return int(a.Key) - int(b.Key) })
	return rows
}

type featureRow struct {
	Feature string `json:"feature"`
	Level   int16  `json:"level"` // that counts; 0 where none does
	Min     int16  `json:"min"`
	Max     int16  `json:"max"`
}

func brokerFeatures(t *cli.Tool) *cobra.Command {
	var set []string
	var down, dry bool
	c := &cobra.Command{
		Use: "features", Short: "The levels of what brokers have agreed to do, and the last step of an upgrade", Args: cobra.NoArgs,
		Long:    "Shows the levels that count in the cluster, and those that a broker is able to. After an upgrade of all nodes --set raises them.",
		Example: "  troupe broker features\n  troupe broker features --set troupe.version=5",
		RunE: t.Ask(func(ctx context.Context, s *cli.Session, _ []string) error {
			if len(set) > 0 {
				return setFeatures(ctx, s, set, down, dry)
			}
			all, err := s.Admin.ApiVersions(ctx)
			if err != nil {
				return err
			}
			for _, b := range all.Sorted() {
				if b.Err == nil {
					return s.PrintRows(featureRows(b.Raw()))
				}
				err = b.Err
			}
			return err
		}),
	}
	c.Flags().StringArrayVarP(&set, "set", "s", nil, "name=level")
	c.Flags().BoolVar(&down, "downgrade", false, "the level may be lower than the one that counts, if nothing is lost by it")
	c.Flags().BoolVar(&dry, "dry-run", false, "only ask the cluster whether it would")
	return c
}

func featureRows(r *kmsg.ApiVersionsResponse) (rows []featureRow) {
	for _, f := range r.SupportedFeatures {
		row := featureRow{Feature: f.Name, Min: f.MinVersion, Max: f.MaxVersion}
		if i := slices.IndexFunc(r.FinalizedFeatures, func(l kmsg.ApiVersionsResponseFinalizedFeature) bool { return l.Name == f.Name }); i >= 0 {
			row.Level = r.FinalizedFeatures[i].MaxVersionLevel
		}
		rows = append(rows, row)
	}
	slices.SortFunc(rows, func(a, b featureRow) int { return strings.Compare(a.Feature, b.Feature) })
	return rows
}

func setFeatures(ctx context.Context, s *cli.Session, set []string, down, dry bool) error {
	var updates []kadm.FeatureUpdate
	for _, pair := range set {
		name, text, _ := strings.Cut(pair, "=")
		level, err := strconv.ParseInt(text, 10, 16)
		if name == "" || err != nil || level < 0 {
			return cli.Usagef("%q is not name=level", pair)
		}
		u := kadm.FeatureUpdate{Feature: name, MaxVersionLevel: int16(level), UpgradeType: upgradeOnly}
		if down {
			u.UpgradeType = safeDowngrade
		}
		updates = append(updates, u)
	}
	updated, err := s.Admin.UpdateFeatures(ctx, dry, updates...)
	if err != nil {
		return err
	}
	var all []cli.Result
	for _, f := range updated.Sorted() {
		all = append(all, cli.NewResult(f.Feature, cli.IfElse(dry, "would be set", "set"), f.Err, ""))
	}
	return s.PrintResults(all)
}

// Kafka's kinds of changes of a feature's level.
const (
	upgradeOnly   = 1
	safeDowngrade = 2
)
