package console

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/configdef"
)

// topicsView is a page of the list of topics.
type topicsView struct {
	Find     string
	Internal bool // the cluster's own, too
	Ailing   bool // only those with partitions that have no leader, or replicas that are behind
	Rows     []topicRow
	pager
}

type topicRow struct {
	Name                 string
	Partitions, Replicas int
	Leaderless, Behind   int // partitions
	Internal             bool
	Differs              []string // settings that somebody has set
	logStats
}

// perPage is how many rows a list has: what a page asks the cluster for does not grow with the
// cluster.
const perPage = 50

// pager says which rows of a list are shown.
type pager struct {
	Page, Pages, Total, First, Last int    // pages and rows from 1 on
	Before, After                   string // queries that lead to the pages beside it
}

// turn cuts the rows of the page that a request asks for out of all of them.
func turn[T any](r *http.Request, all []T) (pager, []T) {
	p := pager{Total: len(all), Pages: max((len(all)+perPage-1)/perPage, 1)}
	n, _ := strconv.Atoi(r.FormValue("page")) // what is no number is the first
	p.Page = min(max(n, 1), p.Pages)
	first := (p.Page - 1) * perPage
	rows := all[first:min(first+perPage, len(all))]
	p.First, p.Last = min(first+1, len(all)), first+len(rows)
	p.Before, p.After = toPage(r, p.Page-1), toPage(r, p.Page+1)
	return p, rows
}

// toPage is the link to another page of the list that a request asks for, as a query.
func toPage(r *http.Request, page int) string {
	q := r.URL.Query()
	q.Set("page", strconv.Itoa(page))
	return "?" + q.Encode()
}

func (c *Console) topicsPage(ctx context.Context, r *http.Request) (*pageData, error) {
	client, err := c.ask(r)
	if err != nil {
		return nil, err
	}
	p := &topicsView{Find: strings.TrimSpace(r.FormValue("find")), Internal: r.FormValue("internal") != "", Ailing: r.FormValue("ailing") != ""}
	all, err := topicList(ctx, client)
	if err != nil {
		return nil, err
	}
	find := strings.ToLower(p.Find)
	all = slices.DeleteFunc(all, func(t topicRow) bool {
		return t.Internal && !p.Internal || p.Ailing && t.Leaderless+t.Behind == 0 || !strings.Contains(strings.ToLower(t.Name), find)
	})
	p.pager, p.Rows = turn(r, all)
	v := &pageData{Title: "Topics", Body: p, RefreshSeconds: 5}
	v.addWarning("sizes and rates are not all known", measure(ctx, client, p.Rows))
	return v, nil
}

// topicList are all topics that the user may know of, by name, as far as the metadata tells.
func topicList(ctx context.Context, client *asker) ([]topicRow, error) {
	topics, err := client.everyTopic(ctx)
	if err != nil {
		return nil, err
	}
	all := make([]topicRow, 0, len(topics))
	for _, t := range topics {
		row := topicRow{Name: *t.Topic, Partitions: len(t.Partitions), Internal: t.IsInternal}
		for _, p := range t.Partitions {
			row.Replicas = max(row.Replicas, len(p.Replicas))
			if p.Leader < 0 {
				row.Leaderless++
			} else if len(p.ISR) < len(p.Replicas) {
				row.Behind++
			}
		}
		all = append(all, row)
	}
	return all, nil
}

// measure adds what only the brokers that have the topics know.
func measure(ctx context.Context, client *asker, rows []topicRow) error {
	of := kadm.TopicsSet{}
	for _, t := range rows {
		for p := range t.Partitions {
			of.Add(t.Name, int32(p))
		}
	}
	stale := client.refresh(ctx, of.Topics()...)
	var all logOffsets
	set := map[string][]setting{}
	err := runConcurrently(
		func() (err error) { all, err = fetchLogOffsets(ctx, client, of); return err },
		func() (err error) { set, err = settingsOf(ctx, client, of.Topics()...); return err })
	for i := range rows {
		t := &rows[i]
		for p := range t.Partitions {
			t.add(all.statsFor(topicPartition{t.Name, int32(p)}))
		}
		for _, s := range set[t.Name] {
			if s.Set && s.Value != s.Default {
				t.Differs = append(t.Differs, s.Name+" = "+s.Value)
			}
		}
	}
	return cmp.Or(err, stale)
}

// setting is one of a topic's.
type setting struct {
	Name, Value, Default string
	Set                  bool // by somebody, for this topic
}

// settingsOf are the settings of topics, those that somebody has set first.
func settingsOf(ctx context.Context, client *asker, topics ...string) (map[string][]setting, error) {
	of := map[string][]setting{}
	if len(topics) == 0 {
		return of, nil
	}
	all, err := client.DescribeTopicConfigs(ctx, topics...)
	for _, r := range all {
		if r.Err != nil {
			err = r.Err
			continue
		}
		of[r.Name] = settingsIn(r.Configs, func(s kmsg.ConfigSource) bool { return s == kmsg.ConfigSourceDynamicTopicConfig })
	}
	return of, err
}

// settingsIn makes settings of what was described; set reports whether what has this source is not
// the default.
func settingsIn(configs []kadm.Config, set func(kmsg.ConfigSource) bool) (all []setting) {
	for _, c := range configs {
		s := setting{Name: c.Key, Value: c.MaybeValue(), Set: set(c.Source)}
		if c.Sensitive {
			s.Value = "(secret)"
		}
		for _, other := range c.Synonyms {
			if !set(other.Source) && s.Default == "" && other.Value != nil {
				s.Default = *other.Value
			}
		}
		if d := cmp.Or(configdef.Topic(c.Key), configdef.Broker(c.Key)); s.Default == "" && d != nil {
			s.Default = d.Default // Kafka's tools are not told of some defaults
		}
		all = append(all, s)
	}
	slices.SortFunc(all, func(a, b setting) int {
		return cmp.Or(cmp.Compare(boolToInt(b.Set), boolToInt(a.Set)), strings.Compare(a.Name, b.Name))
	})
	return all
}

// newTopic is the form for a topic.
type newTopic struct{ Name, Partitions, Replicas, Settings string }

func (c *Console) newTopicPage(_ context.Context, r *http.Request) (*pageData, error) {
	return &pageData{Title: "New topic", Section: "topics", Body: newTopic{
		r.FormValue("name"), r.FormValue("partitions"), r.FormValue("replicas"), r.FormValue("settings"),
	}}, nil
}

func (c *Console) createTopic(ctx context.Context, r *http.Request) (string, error) {
	client, err := c.ask(r)
	if err != nil {
		return "", err
	}
	partitions, err := strconv.ParseInt(cmp.Or(r.FormValue("partitions"), "-1"), 10, 32)
	replicas, err2 := strconv.ParseInt(cmp.Or(r.FormValue("replicas"), "-1"), 10, 16)
	if err != nil || err2 != nil {
		return "", badInput("partitions and replicas are whole numbers, or empty for the cluster's defaults")
	}
	pairs, err := parsePairs("settings", r.FormValue("settings"), "=")
	if err != nil {
		return "", err
	}
	settings := map[string]*string{}
	for _, s := range pairs {
		settings[s[0]] = &s[1]
	}
	name := strings.TrimSpace(r.FormValue("name"))
	resp, err := client.CreateTopic(ctx, int32(partitions), int16(replicas), settings, name)
	if err != nil && resp.ErrMessage != "" {
		err = httpError{httpStatusOf(err), resp.ErrMessage}
	}
	return Path + "topics/" + url.PathEscape(name), err
}
