package console

import (
	"context"
	"net/http"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/actors/kafka/quota"
	"github.com/troupe-mq/troupe/actors/node"
)

// quotasView is a page of the list of quotas.
type quotasView struct {
	Find string
	Rows []quotaRow
	pager

	Throttled []throttledRow // now, the longest first
	More      int            // who are not shown
	Told      bool           // all nodes have said whom they throttle
}

// throttledRow is whom a node keeps waiting.
type throttledRow struct {
	node.Throttled
	Whose []quota.Part
	Limit limit
}

// shownThrottled is how many of them a page has.
const shownThrottled = 50

// quotaRow is what some clients may, at each node.
type quotaRow struct {
	Whose  []kadm.ClientQuotaEntityComponent
	Limits []limit
}

type limit struct{ What, Most string }

// limits are the quotas in words, and how their numbers are written.
var limits = map[string]struct {
	what  string
	write func(float64) string
}{
	"producer_byte_rate":       {"written a second", func(n float64) string { return sizeOf(int64(n)) }},
	"consumer_byte_rate":       {"read a second", func(n float64) string { return sizeOf(int64(n)) }},
	"request_percentage":       {"of a thread's time", func(n float64) string { return rate(n) + " %" }},
	"controller_mutation_rate": {"partitions made or deleted a second", rate},
	"connection_creation_rate": {"connections made a second", rate},
}

func limitOf(q kadm.ClientQuotaValue) limit {
	if known, ok := limits[q.Key]; ok {
		return limit{known.what, known.write(q.Value)}
	}
	return limit{q.Key, rate(q.Value)}
}

func (c *Console) quotasPage(ctx context.Context, r *http.Request) (*view, error) {
	ask, err := c.ask(r)
	if err != nil {
		return nil, err
	}
	all, err := ask.DescribeClientQuotas(ctx, false, nil)
	if err != nil {
		return nil, err
	}
	p := &quotasView{Find: strings.TrimSpace(r.FormValue("find"))}
	var rows []quotaRow
	for _, q := range all {
		if !strings.Contains(strings.ToLower(q.Entity.String()), strings.ToLower(p.Find)) {
			continue
		}
		row := quotaRow{Whose: q.Entity}
		for _, v := range q.Values {
			row.Limits = append(row.Limits, limitOf(v))
		}
		rows = append(rows, row)
	}
	p.pager, p.Rows = turn(r, rows)
	v := &view{Title: "Quotas", Body: p, Live: 5}
	if err = c.maySeeToo(r); err == nil {
		err = p.addThrottled(ctx, c.options.Node)
	}
	v.note("who is throttled now is not all known", err)
	p.Told = err == nil
	return v, nil
}

func (p *quotasView) addThrottled(ctx context.Context, of Node) error {
	all, err := of.Throttled(ctx)
	for _, t := range all {
		if !strings.Contains(strings.ToLower(t.Entity.User+" "+t.Entity.ClientID+" "+t.Entity.IP), strings.ToLower(p.Find)) {
			continue
		}
		if len(p.Throttled) == shownThrottled {
			p.More++
			continue
		}
		p.Throttled = append(p.Throttled, throttledRow{t, quota.Parts(t.Entity), limitOf(kadm.ClientQuotaValue{Key: t.Quota, Value: t.Limit})})
	}
	return err
}
