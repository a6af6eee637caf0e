package console

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/actors/monitoring/traffic"
	"github.com/troupe-mq/troupe/protocol/lag"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// clientsView is the template data for one page of the traffic ranking.
type clientsView struct {
	Find      string
	By        traffic.Grouping
	Groupings []traffic.Grouping
	Rows      []traffic.Entry
	Started   time.Time // see traffic.Report
	pager
}

// maxClientsRanked limits the clients page. Further clients are summed, and a search finds them.
const maxClientsRanked = 10 * rowsPerPage

func (c *Console) clientsPage(ctx context.Context, r *http.Request) (*pageData, error) {
	client, err := c.clientForRequest(r)
	if err != nil {
		return nil, err
	}

	view := &clientsView{
		Find: formText(r, "find"), Groupings: traffic.Groupings,
		By: cmp.Or(traffic.Grouping(r.FormValue("by")), traffic.ByClient),
	}
	if !view.By.IsValid() {
		return nil, badInput(fmt.Sprintf("cannot rank by %.100q: use one of %v", view.By, traffic.Groupings))
	}

	report, err := client.Traffic(ctx, traffic.Query{By: view.By, Find: view.Find, Limit: maxClientsRanked})
	view.pager, view.Rows = paginate(r, report.Entries)
	view.Started = report.Started

	page := &pageData{Title: "Clients", Body: view, RefreshSeconds: 5}
	page.addWarning("the traffic is incomplete", err)
	return page, nil
}

// ReadRange reads as a probe, so that browsing does not make a topic appear to be in use.
func (c *userClient) ReadRange(ctx context.Context, r adminclient.Range) (adminclient.Read, error) {
	r.IsProbe = true
	return c.Client.ReadRange(ctx, r)
}

// topicTraffic is the template data for the use of one topic.
type topicTraffic struct {
	Usage            traffic.TopicUsage
	ReadsKnownSince  time.Time // zero without a report
	Writers, Readers []traffic.Entry
	Started          time.Time // see traffic.Report

	// These describe the clients that Writers and Readers may lack.
	HasUnknownWriters, HasUnknownReaders bool
	UnknownClients                       string

	report traffic.Report
}

// loadTopicTraffic returns the usage of a topic and its heaviest clients. After an error, the
// result is incomplete.
func loadTopicTraffic(ctx context.Context, client *userClient, topic string) (topicTraffic, error) {
	report, err := client.Traffic(ctx, traffic.Query{
		Topics: []string{topic}, Usage: true, By: traffic.ByClientAndTopic, Limit: rowsPerPage,
	})

	now := time.Now()
	t := topicTraffic{Usage: report.Usage(topic), ReadsKnownSince: report.Since, Started: report.Started, report: report}
	t.HasUnknownWriters, t.HasUnknownReaders = report.UnknownClients(topic, report.Entries, now)
	t.UnknownClients = diagnosis.DescribeUnknownClients(report, topic, report.Entries, now)

	for _, e := range report.Entries {
		if e.IsWriter() {
			t.Writers = append(t.Writers, e)
		}
		if e.IsReader() {
			t.Readers = append(t.Readers, e)
		}
	}
	return t, err
}

// loadUsage sets the usage and the rate of the rows, and returns the time from which reads are
// known.
func loadUsage(ctx context.Context, client *userClient, rows []topicRow) (since time.Time, err error) {
	if len(rows) == 0 {
		return since, nil // an empty query would select all topics
	}

	query := traffic.Query{Usage: true, By: traffic.ByTopic}
	for _, t := range rows {
		query.Topics = append(query.Topics, t.Name)
	}

	report, err := client.Traffic(ctx, query)
	entries := report.EntriesByTopic()
	for i := range rows {
		t := &rows[i]
		t.Usage, t.Rate = new(report.Usage(t.Name)), report.WriteRate(t.Name, t.Partitions, entries[t.Name])
	}
	return report.Since, err
}

// describeDependents lists the clients and groups that the deletion of a topic affects. It adds a
// warning to page for each list that is incomplete, and if brokers would reject the deletion.
func (c *Console) describeDependents(ctx context.Context, client *userClient, topic string, page *pageData) []string {
	var report traffic.Report
	var trafficErr error
	var dependents diagnosis.Dependents
	groupsErr := runConcurrently(
		func() error {
			query := traffic.Query{Topics: []string{topic}, Usage: true, By: traffic.ByClientAndTopic}
			report, trafficErr = client.Traffic(ctx, query)
			return nil
		},
		func() (err error) {
			dependents, err = c.loadAffectedGroups(ctx, client, topic, nil)
			return err
		})

	page.addWarning("the deletion will be rejected", c.checkOperation(topic, metadata.OpDeleteTopic))
	page.addWarning("more clients may use the topic", trafficErr)
	page.addWarning("more groups may use the topic", groupsErr)

	dependents.AddTraffic(report, topic, report.Entries, time.Now())
	return dependents.Lines(math.MaxInt)
}

// describeUnread lists the groups that have not read the records before cutoffs. It adds a warning
// to page if the list is incomplete.
func (c *Console) describeUnread(
	ctx context.Context, client *userClient, topic string, cutoffs adminclient.Cutoffs, page *pageData,
) []string {
	if len(cutoffs) == 0 {
		return nil
	}

	dependents, err := c.loadAffectedGroups(ctx, client, topic, cutoffs)
	page.addWarning("more groups may use the topic", err)
	return dependents.Lines(math.MaxInt)
}

// loadAffectedGroups returns the groups of a topic that cutoffs affects. The result is valid even
// with an error.
func (c *Console) loadAffectedGroups(
	ctx context.Context, client *userClient, topic string, cutoffs adminclient.Cutoffs,
) (diagnosis.Dependents, error) {
	view := &topicView{topicRow: topicRow{Name: topic}}
	offsets, err := fetchScanBounds(ctx, client, topic)
	err = cmp.Or(err, c.loadTopicGroups(ctx, client, view, &offsets, cutoffs))
	if err == nil && view.GroupsNotSearched > 0 {
		err = fmt.Errorf("the search omitted %s", pluralize(view.GroupsNotSearched, "group"))
	}

	dependents := diagnosis.Dependents{Unread: map[string]lag.Total{}, IsLimited: view.mayHideGroups}
	for _, g := range view.Groups {
		dependents.Unread[g.Name] = g.Sum
	}
	return dependents, err
}

// loadDisk sets the growth of the node's disk. Other nodes that do not respond cause no error.
func (n *nodeView) loadDisk(ctx context.Context, client *userClient) error {
	report, err := client.Traffic(ctx, traffic.Query{Disks: true})
	if i := slices.IndexFunc(report.Disks, func(d traffic.Disk) bool { return d.Node == int32(n.ID) }); i >= 0 {
		n.Disk = &report.Disks[i]
		return nil
	}
	return err
}

// formatGrowth formats the growth of a disk and its period.
func formatGrowth(d *traffic.Disk) string {
	growth := d.Growth()
	if growth == nil {
		return "–"
	}

	text := formatByteRate(math.Abs(float64(*growth))) + " in the last " + diagnosis.Duration(float64(d.PeriodSeconds))
	if *growth < 0 {
		return "−" + text
	}
	return text
}

// formatFullIn formats the time until a disk is full.
func formatFullIn(seconds int64) string {
	if seconds == traffic.Unknown {
		return "–"
	}
	return diagnosis.Duration(float64(seconds))
}

// formatAgo formats the time since t with one unit.
func formatAgo(t time.Time) string { return formatLastUse(t, false) }

// formatLastUse formats the time of a topic's last write or read; see diagnosis.LastUse.
func formatLastUse(t time.Time, isNone bool) string { return diagnosis.LastUse(t, isNone, time.Now()) }
