package main

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/cmd/troupe/cli/commands"
	"github.com/troupe-mq/troupe/protocol/timetext"
)

// rpkChecks lists the commands that are also available under rpk's name. Each check rejects the
// flags that both tools accept with different meanings.
var rpkChecks = map[string]func(*cobra.Command) error{
	"consume":     checkRpkConsume,
	"group reset": checkRpkSeek,
	"produce":     checkRpkProduce,
	"topic trim":  checkRpkTrim,
}

// addRpkCheck runs the check of c, if it has one, if the command line has rpk's name for c.
func addRpkCheck(c *cobra.Command, isAlias bool) {
	check := rpkChecks[commands.Name(c)]
	if check == nil {
		return
	}

	c.PreRunE = func(c *cobra.Command, _ []string) error {
		hasSameName := commands.Name(c) == "topic trim"
		if isAlias || hasSameName || c.CalledAs() != c.Name() {
			return check(c)
		}
		return nil
	}
}

func flagText(c *cobra.Command, name string) string { return c.Flag(name).Value.String() }

func checkRpkSeek(c *cobra.Command) error {
	to := flagText(c, "to")
	if isNumber := to != "" && strings.Trim(to, "0123456789") == ""; !isNumber {
		return nil
	}

	n, _ := strconv.ParseInt(to, 10, 64) // A number that overflows is no time either.
	example := "2026-01-31T12:00:00Z"
	if _, t, ok := timetext.LikelyUnit(n); ok {
		example = t.UTC().Format("2006-01-02T15:04:05.999Z")
	} else if _, err := timetext.Parse(to, time.Now()); err == nil {
		example = to
	}
	return fmt.Errorf("--to %s is a Unix time in rpk, but an offset in Troupe: use `troupe group reset` with "+
		"--to @TIME for a time, such as @%s, or with --to OFFSET", to, example)
}

const rpkDuration = `([\d.]+[a-zµ]+)+`

// rpkRelativeTime matches the ranges in which rpk does not read a duration as an age: it adds an
// unsigned duration to the current time, and counts any duration after a date from that date.
var rpkRelativeTime = regexp.MustCompile(
	`^@` + rpkDuration + `(:|$)|^@.*:` + rpkDuration + `$|^@\d.*:-` + rpkDuration + `$`)

func checkRpkConsume(c *cobra.Command) error {
	balancers := []string{"range", "roundrobin", "sticky", "cooperative-sticky"}

	switch {
	case rpkRelativeTime.MatchString(flagText(c, "offset")):
		return fmt.Errorf("--offset %s has a duration that rpk counts forward or from the first time, but that "+
			"is an age in Troupe: write both times as dates, or use `troupe consume` for ages", flagText(c, "offset"))
	case flagText(c, "regex") == "true":
		return errors.New("--regex matches any part of a name in rpk: use `troupe consume --regex`, whose " +
			"patterns must match the whole name")
	case slices.Contains(balancers, flagText(c, "brokers")):
		return errors.New("-b selects the balancer in rpk, but the brokers in Troupe: omit it")
	}
	return nil
}

func checkRpkProduce(c *cobra.Command) error {
	switch {
	case c.Flags().Changed("partition") && strings.Contains(flagText(c, "format"), "%p"):
		return errors.New("%p overrides --partition in rpk, but not in Troupe: omit --partition")
	case flagText(c, "tombstone") == "true" && flagText(c, "key") != "" && c.Flags().NArg() <= 1:
		return errors.New("--key with --tombstone reads the input in rpk, but not in Troupe: use `troupe produce " +
			"TOPIC --key KEY --tombstone` to delete the key, or put the keys in the input with --format")
	}
	return nil
}

func checkRpkTrim(c *cobra.Command) error {
	if c.Flags().Changed("format") && !c.Flags().Changed("to") {
		return errors.New("-o is the offset in rpk, but the output format in Troupe: use --to")
	}
	return nil
}
