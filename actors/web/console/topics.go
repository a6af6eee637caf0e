package console

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/monitoring/traffic"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/panics"
)

// topicsView is the template data for one page of the topic list.
type topicsView struct {
	Find            string
	Internal        bool   // include internal topics
	UnhealthyOnly   bool   // only topics with leaderless or under-replicated partitions
	Order           string // one of Orders
	Orders          []string
	ReadsKnownSince time.Time // zero without a report
	Rows            []topicRow
	pager
}

type topicRow struct {
	Name                        string
	Partitions, Replicas        int
	Leaderless, UnderReplicated int // partition counts
	Internal                    bool
	Overrides                   []string // non-default settings, as "name = value"

	// Usage is nil until loadUsage sets it. Most rows of a long list never need it.
	Usage *traffic.TopicUsage
	logStats
}

// rowsPerPage is the page size of lists. It bounds a page's detail queries regardless of cluster
// size.
const rowsPerPage = 50

// pager describes the displayed range of a paginated list.
type pager struct {
	Page, Pages, Total, First, Last int    // page and row numbers start at 1
	Before, After                   string // query strings of the previous and next page
}

// paginate returns the rows of the page that r selects.
func paginate[T any](r *http.Request, all []T) (pager, []T) {
	p := pager{Total: len(all), Pages: max((len(all)+rowsPerPage-1)/rowsPerPage, 1)}
	n, _ := strconv.Atoi(r.FormValue("page")) // an invalid number selects page 1
	p.Page = min(max(n, 1), p.Pages)

	first := (p.Page - 1) * rowsPerPage
	rows := all[first:min(first+rowsPerPage, len(all))]

	p.First = min(first+1, len(all))
	p.Last = first + len(rows)
	p.Before = pageURL(r, p.Page-1)
	p.After = pageURL(r, p.Page+1)
	return p, rows
}

// pageURL returns r's query string with a different page number.
func pageURL(r *http.Request, page int) string {
	q := r.URL.Query()
	q.Set("page", strconv.Itoa(page))
	return "?" + q.Encode()
}

func (c *Console) topicsPage(ctx context.Context, r *http.Request) (*pageData, error) {
	client, err := c.clientForRequest(r)
	if err != nil {
		return nil, err
	}

	view := &topicsView{
		Find:          strings.TrimSpace(r.FormValue("find")),
		Internal:      r.FormValue("internal") != "",
		UnhealthyOnly: r.FormValue("ailing") != "",
		Order:         cmp.Or(r.FormValue("sort"), traffic.TopicOrders[0]),
		Orders:        traffic.TopicOrders,
	}
	if !slices.Contains(view.Orders, view.Order) {
		return nil, badInput(fmt.Sprintf("cannot sort by %.100q: use one of %v", view.Order, view.Orders))
	}

	all, err := c.listTopics(ctx, client)
	if err != nil {
		return nil, err
	}

	find := strings.ToLower(view.Find)
	all = slices.DeleteFunc(all, func(t topicRow) bool {
		hiddenAsInternal := t.Internal && !view.Internal
		hiddenAsHealthy := view.UnhealthyOnly && t.Leaderless+t.UnderReplicated == 0
		return hiddenAsInternal || hiddenAsHealthy || !strings.Contains(strings.ToLower(t.Name), find)
	})

	// The rows share their array with all, so sorting replaces them. The order by name needs only
	// the usage of the displayed rows.
	view.pager, view.Rows = paginate(r, all)
	if view.Order == traffic.TopicOrders[0] {
		all = view.Rows
	}
	var usageErr error
	view.ReadsKnownSince, usageErr = loadUsage(ctx, client, all)
	slices.SortFunc(all, func(a, b topicRow) int { return traffic.CompareTopics(view.Order, *a.Usage, *b.Usage) })

	page := &pageData{Title: "Topics", Body: view, RefreshSeconds: 5}
	statsErr, settingsErr := loadTopicDetails(ctx, client, view.Rows)
	page.addWarning("the rates and the last writes and reads are incomplete", usageErr)
	page.addWarning("cannot load some topic offsets and sizes", statsErr)
	page.addWarning("cannot load the settings of some topics", settingsErr)
	return page, nil
}

// listTopics returns rows, sorted by name, for all topics that the user may describe. It uses only
// the Metadata API.
func (c *Console) listTopics(ctx context.Context, client *userClient) ([]topicRow, error) {
	topics, err := c.describeAllTopics(ctx, client)
	if err != nil {
		return nil, err
	}

	all := make([]topicRow, 0, len(topics))
	for _, t := range topics {
		isInternal := t.IsInternal || *t.Topic == metadata.Schemas
		row := topicRow{Name: *t.Topic, Partitions: len(t.Partitions), Internal: isInternal}
		for _, p := range t.Partitions {
			row.Replicas = max(row.Replicas, len(p.Replicas))
			if p.Leader < 0 {
				row.Leaderless++
			} else if len(p.ISR) < len(p.Replicas) {
				row.UnderReplicated++
			}
		}
		all = append(all, row)
	}
	return all, nil
}

// loadTopicDetails fills in the rows' offsets, sizes and overrides.
func loadTopicDetails(ctx context.Context, client *userClient, rows []topicRow) (statsErr, settingsErr error) {
	partitions := kadm.TopicsSet{}
	for _, t := range rows {
		for p := range t.Partitions {
			partitions.Add(t.Name, int32(p))
		}
	}

	refreshErr := client.refreshMetadata(ctx, partitions.Topics()...)
	var all logOffsets
	set := map[string][]setting{}
	var wg panics.Group
	wg.Go(func() { all, statsErr = fetchLogOffsets(ctx, client, partitions) })
	wg.Go(func() { set, settingsErr = describeVisibleSettings(ctx, client, partitions.Topics()...) })
	wg.Wait()

	for i := range rows {
		t := &rows[i]
		for p := range t.Partitions {
			t.add(all.statsFor(topicPartition{Topic: t.Name, Partition: int32(p)}))
		}
		for _, s := range set[t.Name] {
			if s.Set && s.Value != s.Default {
				t.Overrides = append(t.Overrides, s.Name+" = "+formatSetting(s.Name, s.Value))
			}
		}
	}
	return cmp.Or(statsErr, all.incomplete, refreshErr), settingsErr
}

// setting is a topic or broker configuration entry.
type setting struct {
	Name, Value, Default string
	Set                  bool // explicitly configured
}

// describeVisibleSettings is like describeTopicSettings, but omits the topics whose settings the
// user may not view.
func describeVisibleSettings(ctx context.Context, client *userClient, topics ...string) (map[string][]setting, error) {
	return describeTopicSettings(ctx, client, client.permissions.filterTopics(authz.DescribeConfigs, topics)...)
}

// describeTopicSettings returns each topic's settings, with overrides first.
func describeTopicSettings(ctx context.Context, client *userClient, topics ...string) (map[string][]setting, error) {
	byTopic := map[string][]setting{}
	if len(topics) == 0 {
		return byTopic, nil
	}

	all, err := client.DescribeTopicConfigs(ctx, topics...)
	for _, r := range all {
		if r.Err != nil {
			err = r.Err
			continue
		}
		byTopic[r.Name] = convertSettings(r.Configs, func(s kmsg.ConfigSource) bool {
			return s == kmsg.ConfigSourceDynamicTopicConfig
		})
		for i, s := range byTopic[r.Name] {
			if s.Set && client.topicDefault != nil && configdef.Topic(s.Name) != nil {
				byTopic[r.Name][i].Default = client.topicDefault(s.Name)
			}
		}
	}
	return byTopic, err
}

// convertSettings converts and sorts DescribeConfigs entries. isOverride reports whether a source
// counts as explicitly configured.
func convertSettings(configs []kadm.Config, isOverride func(kmsg.ConfigSource) bool) (all []setting) {
	for _, c := range configs {
		s := setting{Name: c.Key, Value: c.MaybeValue(), Set: isOverride(c.Source)}
		if c.Sensitive {
			s.Value = "(secret)"
		}

		for _, other := range c.Synonyms {
			if !isOverride(other.Source) && s.Default == "" && other.Value != nil {
				s.Default = *other.Value
			}
		}
		if d := cmp.Or(configdef.Topic(c.Key), configdef.Broker(c.Key)); s.Default == "" && d != nil {
			s.Default = d.Default // DescribeConfigs omits some defaults
		}
		all = append(all, s)
	}

	slices.SortFunc(all, func(a, b setting) int {
		return cmp.Or(cmp.Compare(boolToInt(b.Set), boolToInt(a.Set)), strings.Compare(a.Name, b.Name))
	})
	return all
}

// newTopicForm is the template data for creating a topic.
type newTopicForm struct{ Name, Partitions, Replicas, Settings string }

func (c *Console) newTopicPage(_ context.Context, r *http.Request) (*pageData, error) {
	if _, err := c.authenticate(r); err != nil {
		return nil, err
	}
	return &pageData{Title: "New topic", Section: "topics", Body: newTopicForm{
		Name:       r.FormValue("name"),
		Partitions: r.FormValue("partitions"),
		Replicas:   r.FormValue("replicas"),
		Settings:   r.FormValue("settings"),
	}}, nil
}

func (c *Console) createTopic(ctx context.Context, r *http.Request) (string, error) {
	client, err := c.clientForRequest(r)
	if err != nil {
		return "", err
	}

	// In a CreateTopics request, -1 selects the cluster default.
	partitions, err := strconv.ParseInt(cmp.Or(r.FormValue("partitions"), "-1"), 10, 32)
	replicas, replicasErr := strconv.ParseInt(cmp.Or(r.FormValue("replicas"), "-1"), 10, 16)
	if err != nil || replicasErr != nil {
		return "", badInput(
			"partition count and replication factor must be integers, or empty for the cluster defaults")
	}

	pairs, err := parsePairs("settings", r.FormValue("settings"), "=")
	if err != nil {
		return "", err
	}
	settings := map[string]*string{}
	for _, s := range pairs {
		value, err := configdef.ConvertUnits(s[0], s[1])
		if err != nil {
			return "", badInput(err.Error())
		}
		if settings[s[0]] != nil {
			return "", badInput(fmt.Sprintf("setting %.100q is specified twice", s[0]))
		}
		settings[s[0]] = &value
	}

	name := strings.TrimSpace(r.FormValue("name"))

	// The topic's page, which follows, shows the added values.
	if _, err := client.CompleteProtection(ctx, int32(partitions), int16(replicas), settings, name); err != nil {
		return "", err
	}
	resp, err := client.CreateTopic(ctx, int32(partitions), int16(replicas), settings, name)
	if err != nil && resp.ErrMessage != "" {
		err = httpError{status: httpStatusOf(err), text: resp.ErrMessage}
	}
	return topicURL(name), err
}
