package records

import (
	"cmp"
	"errors"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/recordcodec"
	"github.com/troupe-mq/troupe/protocol/timetext"
)

// filterFlags holds the flags of `troupe consume` that correspond to the console's search form.
type filterFlags struct {
	recordcodec.Filter // parseFilter sets the times
	since, until       string
}

func (f *filterFlags) register(c *cobra.Command) {
	flags := c.Flags()
	flags.VarP(singleValue{&f.Key}, "key", "k", "print only records with exactly this key")
	flags.Var(singleValue{&f.Text}, "contains", "print only records whose key, value or headers contain this text")
	flags.VarP(singleValue{&f.Header}, "header", "H", "print only records with this header: NAME or NAME=VALUE")
	flags.Var(singleValue{&f.Field}, "field",
		"print only records whose key or value has this JSON field: PATH or PATH=VALUE, such as items.sku=7")
	flags.StringVar(&f.since, "since", "", "print only records with this or a later timestamp: a TIME as in --offset")
	flags.StringVar(&f.until, "until", "",
		"print only records with an earlier timestamp; a TIME that has passed implies --exit")
}

// singleValue is a string flag that cannot be repeated, because a condition would be lost.
type singleValue struct{ text *string }

func (v singleValue) String() string { return *v.text }
func (v singleValue) Type() string   { return "string" }

func (v singleValue) Set(text string) error {
	if *v.text != "" {
		return errors.New("the flag accepts only one condition")
	}
	*v.text = text
	return nil
}

// parseFilter completes and validates o.filter, and derives the range to read from its times.
func (o *consumeOptions) parseFilter(c *cobra.Command, now time.Time) error {
	if c.Flags().Changed("key") && o.filter.Key == "" {
		return cli.Usagef("--key must not be empty; omit it to print records with any key")
	}
	if o.filter.until != "" && o.group != "" {
		return cli.Usagef("--until cannot be combined with --group, which would commit the later records as consumed")
	}

	var sinceErr, untilErr error
	o.filter.Since, sinceErr = parseTimeFlag("--since", o.filter.since, now)
	o.filter.Until, untilErr = parseTimeFlag("--until", o.filter.until, now)
	if err := cmp.Or(sinceErr, untilErr); err != nil {
		return err
	}
	if err := o.filter.Validate(); err != nil {
		return cli.Usagef("%v", err)
	}

	// No record before the first one at the start time can match. The end time has no such offset,
	// because a record can be older than the records before it.
	if o.filter.Since.UnixMilli() > 0 && !c.Flags().Changed("offset") {
		o.offset = "@" + o.filter.Since.Format(time.RFC3339Nano)
	}
	if !o.filter.Until.IsZero() && !o.filter.Until.After(now) {
		o.exit = true
	}
	return nil
}

// addRange narrows the filter to the times of a range, and returns the position up to which to read.
// Timestamps need not increase, so offsets alone cannot select a period.
func (f *filterFlags) addRange(from, to Position) Position {
	if since := time.UnixMilli(from.N); from.From == adminclient.AtTime && since.After(f.Since) {
		f.Since = since
	}
	if to.From != adminclient.AtTime {
		return to
	}

	if until := time.UnixMilli(to.N); f.Until.IsZero() || until.Before(f.Until) {
		f.Until = until
	}
	return Position{From: adminclient.FromEnd}
}

// parseTimeFlag returns the zero time if text is empty.
func parseTimeFlag(name, text string, now time.Time) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}

	t, err := timetext.Parse(strings.TrimPrefix(text, "@"), now)
	if err != nil {
		return time.Time{}, cli.Usagef("%s: %v", name, err)
	}
	return t, nil
}
