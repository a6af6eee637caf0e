package brokers

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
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

func apisCommand(t *cli.Tool) *cobra.Command {
	var release bool
	c := &cobra.Command{
		Use:     "apis",
		Aliases: []string{"api-versions"},
		Short:   "List the APIs and versions that the brokers support",
		Args:    cobra.NoArgs,
		Long: "List supported APIs. An API has multiple rows if brokers support different versions, " +
			"as during a rolling upgrade.\n\n" +
			"--release estimates each broker's Kafka release from its API versions, because the " +
			"protocol does not report it. The estimate\n" +
			"is meaningful only for Apache Kafka. Use `troupe cluster status` to see Troupe versions.",
		Example: "  troupe broker apis\n  troupe broker apis --release    # check the progress of a Kafka upgrade",
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, _ []string) error {
			all, err := s.Admin.ApiVersions(ctx)
			if err != nil {
				return err
			}

			versions, failed := successfulVersions(all)
			if release {
				return errors.Join(s.PrintRows(releaseRows(versions)), failed)
			}
			return errors.Join(s.PrintRows(apiRows(versions)), failed)
		}),
	}
	c.Flags().BoolVar(&release, "release", false, "show only each broker's estimated Kafka release")
	return c
}

// successfulVersions returns the successful ApiVersions results and an error that lists the failed
// brokers.
func successfulVersions(all kadm.BrokersApiVersions) (versions []kadm.BrokerApiVersions, err error) {
	var failed []cli.Result
	for _, b := range all.Sorted() {
		if b.Err != nil {
			failed = append(failed, cli.NewResult("broker "+strconv.Itoa(int(b.NodeID)), "", b.Err, ""))
		} else {
			versions = append(versions, b)
		}
	}
	return versions, cli.JoinFailures(failed)
}

type releaseRow struct {
	Broker           int32  `json:"broker"`
	EstimatedRelease string `json:"estimated_release"`
}

func releaseRows(versions []kadm.BrokerApiVersions) (rows []releaseRow) {
	for _, b := range versions {
		rows = append(rows, releaseRow{Broker: b.NodeID, EstimatedRelease: b.VersionGuess()})
	}
	return rows
}

func apiRows(versions []kadm.BrokerApiVersions) (rows []apiRow) {
	for _, b := range versions {
		b.EachKeySorted(func(key, low, high int16) {
			i := slices.IndexFunc(rows, func(r apiRow) bool { return r.Key == key && r.Min == low && r.Max == high })
			if i < 0 {
				i = len(rows)
				rows = append(rows, apiRow{Key: key, Name: kmsg.NameForKey(key), Min: low, Max: high})
			}
			rows[i].Brokers = append(rows[i].Brokers, b.NodeID)
		})
	}

	slices.SortStableFunc(rows, func(a, b apiRow) int { return int(a.Key) - int(b.Key) })
	return rows
}

type featureRow struct {
	Feature string `json:"feature"`
	Level   int16  `json:"level"` // finalized level, or 0 if none
	Min     int16  `json:"min"`
	Max     int16  `json:"max"`
}

func featuresCommand(t *cli.Tool) *cobra.Command {
	var set []string
	var downgrade bool
	var a cli.Approval
	c := &cobra.Command{
		Use: "features", Short: "Show or change cluster feature levels", Args: cobra.NoArgs,
		Long: "Show the finalized and supported feature levels. After upgrading all nodes, use " +
			"--set to finalize the upgrade.\nYou cannot roll back to a build that does not support the new level.",
		Example: "  troupe broker features\n  troupe broker features --set troupe.version=2 --yes",
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, _ []string) error {
			if len(set) > 0 {
				if err := setFeatures(ctx, s, set, downgrade, a.PlanOnly()); err != nil || !a.PlanOnly() {
					return err
				}
				return a.FinishPlan()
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

	c.Flags().StringArrayVarP(&set, "set", "s", nil, "feature level to finalize, as name=level")
	c.Flags().BoolVar(&downgrade, "downgrade", false, "allow lowering a feature level if no data would be lost")
	a.AddConditionalFlags(c, "with --set")
	return c
}

func featureRows(r *kmsg.ApiVersionsResponse) (rows []featureRow) {
	for _, f := range r.SupportedFeatures {
		row := featureRow{Feature: f.Name, Min: f.MinVersion, Max: f.MaxVersion}
		hasName := func(l kmsg.ApiVersionsResponseFinalizedFeature) bool { return l.Name == f.Name }
		if i := slices.IndexFunc(r.FinalizedFeatures, hasName); i >= 0 {
			row.Level = r.FinalizedFeatures[i].MaxVersionLevel
		}
		rows = append(rows, row)
	}
	slices.SortFunc(rows, func(a, b featureRow) int { return strings.Compare(a.Feature, b.Feature) })
	return rows
}

func setFeatures(ctx context.Context, s *cli.Session, set []string, downgrade, dryRun bool) error {
	request := kmsg.NewPtrUpdateFeaturesRequest() // kadm discards the error messages
	request.ValidateOnly = dryRun
	for _, pair := range set {
		name, text, _ := strings.Cut(pair, "=")
		level, err := strconv.ParseInt(text, 10, 16)
		if name == "" || err != nil || level < 0 {
			return cli.Usagef("%q is not name=level", pair)
		}

		u := kmsg.UpdateFeaturesRequestFeatureUpdate{Feature: name, MaxVersionLevel: int16(level), UpgradeType: upgradeOnly}
		if downgrade {
			u.UpgradeType = safeDowngrade
			u.AllowDowngrade = true
		}
		request.FeatureUpdates = append(request.FeatureUpdates, u)
	}

	resp, err := request.RequestWith(ctx, s.Client)
	if err != nil {
		return err
	}

	var all []cli.Result
	for _, u := range request.FeatureUpdates {
		code, message := resp.ErrorCode, resp.ErrorMessage
		for _, r := range resp.Results { // empty from version 2
			if r.Feature == u.Feature && r.ErrorCode != 0 {
				code, message = r.ErrorCode, r.ErrorMessage
			}
		}
		all = append(all, cli.NewResult(u.Feature, cli.IfElse(dryRun, "would be set", "set"),
			kerr.ErrorForCode(code), *cmp.Or(message, new(""))))
	}
	return s.PrintResults(all)
}

// Upgrade types in UpdateFeatures requests.
const (
	upgradeOnly   = 1
	safeDowngrade = 2
)
