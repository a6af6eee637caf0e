package main

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/actors/web/httpapi"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/mirrors"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/protocol/backoff"
)

func mirrorCommand() *cobra.Command {
	a := &adminClient{}
	approval := &dataLossApproval{}
	env := &mirrors.Env{Tool: &cli.Tool{Version: version()}, Admin: mirrorClient{a}}
	failover := env.FailoverCommand(func(c *cobra.Command) (bool, error) {
		return approval.confirm(c, true, "Use `troupe mirror promote` if the source is available. Type %q to continue")
	})
	approval.addFlags(failover)

	c := env.Command()
	c.AddCommand(failover)
	a.addFlags(c)
	return c
}

// mirrorClient implements mirror.Admin with the admin API.
type mirrorClient struct{ *adminClient }

// rateLimitRetries lets a failback, which makes many changes, proceed at the admin API's rate limit.
const rateLimitRetries = 5

func (m mirrorClient) post(ctx context.Context, action, name string, body, resp any) (err error) {
	client := *m.adminClient
	if client.body.json, err = json.Marshal(body); err != nil {
		return err
	}

	d, _ := body.(adminapi.MirrorDefinition)
	client.body.secret = d.Source != nil && d.Source.Password+d.Source.Key != ""

	for retries := 0; ; retries++ {
		err = client.requestJSON(ctx, http.MethodPost, "/admin/mirror/"+action, url.Values{"mirror": {name}}, resp)
		if retries == rateLimitRetries || !errors.As(err, new(rateLimitError)) {
			return err
		}
		if err := backoff.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
}

func (m mirrorClient) List(ctx context.Context) ([]mirror.Summary, error) {
	var resp []adminapi.MirrorSummary
	err := m.requestJSON(ctx, http.MethodGet, "/admin/mirrors", nil, &resp)
	all := make([]mirror.Summary, len(resp))
	for i, s := range resp {
		all[i] = httpapi.FromMirrorSummary(s)
	}
	return all, err
}

func (m mirrorClient) Status(ctx context.Context, name string) (mirror.Status, error) {
	var s adminapi.MirrorStatus
	err := m.requestJSON(ctx, http.MethodGet, "/admin/mirror", url.Values{"mirror": {name}}, &s)
	return httpapi.FromMirrorStatus(s), err
}

func (m mirrorClient) Create(ctx context.Context, name string, d mirror.Definition) error {
	var created adminapi.MirrorCreation
	err := m.post(ctx, "create", name, httpapi.ToMirrorDefinition(d), &created)
	if d.Warn != nil {
		for _, message := range created.Warnings {
			d.Warn(message)
		}
	}
	return err
}

func (m mirrorClient) Update(ctx context.Context, name string, d mirror.Definition) error {
	return m.post(ctx, "update", name, httpapi.ToMirrorDefinition(d), &struct{}{})
}

func (m mirrorClient) SetPaused(ctx context.Context, name string, paused bool) error {
	return m.post(ctx, cli.IfElse(paused, "pause", "resume"), name, nil, &struct{}{})
}

func (m mirrorClient) Attach(ctx context.Context, name string, all ...mirror.Attachment) error {
	return m.post(ctx, "attach-topics", name, adminapi.MirrorAttachments{Topics: all}, &struct{}{})
}

func (m mirrorClient) Recopy(ctx context.Context, name, topic string, partition int32) error {
	return m.post(ctx, "recopy", name, adminapi.MirrorRecopy{Topic: topic, Partition: partition}, &struct{}{})
}

func (m mirrorClient) Promote(ctx context.Context, name string, o mirror.PromoteOptions) (mirror.Status, error) {
	var s adminapi.MirrorStatus
	err := m.post(ctx, "promote", name, o, &s)
	return httpapi.FromMirrorStatus(s), err
}

func (m mirrorClient) Delete(ctx context.Context, name string) error {
	return m.post(ctx, "delete", name, nil, &struct{}{})
}
