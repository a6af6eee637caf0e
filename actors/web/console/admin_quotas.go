package console

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/security/rulecheck"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

const quotasURL = Path + "quotas"

// defaultEntityName is Kafka's notation for the default entity of a type.
const defaultEntityName = "<default>"

var quotaEntityTypes = []string{"user", "client-id", "ip"}

func formatQuotaValue(v float64) string { return strconv.FormatFloat(v, 'f', -1, 64) }

// quotaFields returns an input for each quota, and a hidden field with each current value.
func quotaFields(current kadm.ClientQuotaValues) (fields []formField) {
	for _, key := range slices.Sorted(maps.Keys(quotaFormats)) {
		f := formField{Name: key, Label: key}
		for _, v := range current {
			if v.Key == key {
				f.Value = formatQuotaValue(v.Value)
			}
		}
		fields = append(fields, f, formField{Name: "original_" + key, Type: "hidden", Value: f.Value})
	}
	return fields
}

func setQuotaForm(ctx context.Context, client *userClient, r *http.Request) (*adminForm, error) {
	form := &adminForm{
		Title: "Set quota", Back: quotasURL,
		Help: "Specify a user, a client ID, both, or an IP address. Enter " + defaultEntityName + " for the default " +
			"entity. Rates are per second and per node. An IP address supports only connection_creation_rate.",
	}

	for _, t := range quotaEntityTypes {
		form.Fields = append(form.Fields, formField{Name: t, Label: t})
	}
	form.Fields = append(form.Fields, quotaFields(nil)...)

	if change, err := parseQuotaChange(r, enteredQuotaEntity(r)); err == nil {
		form.Preview, _ = previewReplacedLimits(ctx, client, change) // The submission reports errors.
	}
	return form, nil
}

func enteredQuotaEntity(r *http.Request) (entity kadm.ClientQuotaEntity) {
	for _, t := range quotaEntityTypes {
		if name := strings.TrimSpace(r.PostFormValue(t)); name == defaultEntityName {
			entity = append(entity, kadm.ClientQuotaEntityComponent{Type: t})
		} else if name != "" {
			entity = append(entity, kadm.ClientQuotaEntityComponent{Type: t, Name: &name})
		}
	}
	return entity
}

// previewReplacedLimits lists the existing limits that change replaces, or returns nil.
func previewReplacedLimits(ctx context.Context, client *userClient, change kadm.AlterClientQuotaEntry) (*preview, error) {
	current, err := describeQuota(ctx, client, change.Entity)

	var lines []string
	for _, op := range change.Ops {
		for _, old := range current {
			if old.Key == op.Key && old.Value != op.Value {
				lines = append(lines, fmt.Sprintf("%s already has a quota: %s changes from %s to %s.",
					change.Entity, op.Key, formatQuotaValue(old.Value), formatQuotaValue(op.Value)))
			}
		}
	}

	if lines == nil {
		return nil, err
	}
	return &preview{Lines: lines, Digest: digestOf(lines...)}, nil
}

func setQuota(ctx context.Context, client *userClient, r *http.Request) (string, error) {
	change, err := parseQuotaChange(r, enteredQuotaEntity(r))
	if err != nil {
		return "", err
	}

	replaced, err := previewReplacedLimits(ctx, client, change)
	if err := cmp.Or(err, replaced.requireConfirmed(r)); err != nil {
		return "", err
	}
	return alterQuota(ctx, client, change)
}

// editQuotaURL encodes an entity for parseQuotaEntity. Any name is valid, including an empty name.
func editQuotaURL(entity []kadm.ClientQuotaEntityComponent) string {
	q := url.Values{}
	for _, c := range entity {
		if c.Name == nil {
			q.Add("default", c.Type)
		} else {
			q.Set(c.Type, *c.Name)
		}
	}
	return quotasURL + "/edit?" + q.Encode()
}

func parseQuotaEntity(q url.Values) (entity kadm.ClientQuotaEntity) {
	for _, t := range quotaEntityTypes {
		if q.Has(t) {
			entity = append(entity, kadm.ClientQuotaEntityComponent{Type: t, Name: new(q.Get(t))})
		} else if slices.Contains(q["default"], t) {
			entity = append(entity, kadm.ClientQuotaEntityComponent{Type: t})
		}
	}
	return entity
}

// describeQuota returns the limits of exactly this entity, or nil if it has none.
func describeQuota(ctx context.Context, client *userClient, entity kadm.ClientQuotaEntity) (kadm.ClientQuotaValues, error) {
	var filter []kadm.DescribeClientQuotaComponent
	for _, c := range entity {
		match := kmsg.QuotasMatchTypeExact
		if c.Name == nil {
			match = kmsg.QuotasMatchTypeDefault
		}
		filter = append(filter, kadm.DescribeClientQuotaComponent{Type: c.Type, MatchName: c.Name, MatchType: match})
	}

	found, err := client.DescribeClientQuotas(ctx, true, filter)
	if err != nil || len(found) != 1 {
		return nil, err
	}
	return found[0].Values, nil
}

func editQuotaForm(ctx context.Context, client *userClient, r *http.Request) (*adminForm, error) {
	entity := parseQuotaEntity(r.URL.Query())
	current, err := describeQuota(ctx, client, entity)
	if current == nil {
		return nil, cmp.Or(err, notFound("no quota is configured for "+entity.String()))
	}

	return &adminForm{
		Title: "Change quota", Subject: entity.String(), Back: quotasURL,
		Help:   "Rates are per second and per node. Clear a value to remove the limit.",
		Fields: append(quotaFields(current), confirmCheckbox("Allow the removal of limits")),
	}, nil
}

func editQuota(ctx context.Context, client *userClient, r *http.Request) (string, error) {
	change, err := parseQuotaChange(r, parseQuotaEntity(r.URL.Query()))
	if err != nil {
		return "", err
	}
	return alterQuota(ctx, client, change)
}

// parseQuotaChange returns the limits that the user changed.
func parseQuotaChange(r *http.Request, e kadm.ClientQuotaEntity) (kadm.AlterClientQuotaEntry, error) {
	entry := kadm.AlterClientQuotaEntry{Entity: e}
	for _, key := range slices.Sorted(maps.Keys(quotaFormats)) {
		text := formText(r, key)
		if text == r.PostFormValue("original_"+key) {
			continue
		}

		text, err := configdef.ConvertUnits(key, text)
		if err != nil {
			return entry, badInput(err.Error())
		}

		value, err := strconv.ParseFloat(text, 64)
		if text == "" {
			err = requireCheckbox(r, "this removes the limit "+key)
		} else if err != nil {
			err = badInput(key + " must be a number, got " + strconv.Quote(text))
		}
		if err != nil {
			return entry, err
		}

		entry.Ops = append(entry.Ops, kadm.AlterClientQuotaOp{Key: key, Value: value, Remove: text == ""})
	}

	if len(e) == 0 || len(entry.Ops) == 0 {
		return entry, badInput("specify an entity and change at least one limit")
	}
	if err := rulecheck.Quota(entry); err != nil {
		return entry, badInput(err.Error())
	}
	return entry, nil
}

func alterQuota(ctx context.Context, client *userClient, entry kadm.AlterClientQuotaEntry) (string, error) {
	message, err := client.AlterQuota(ctx, adminclient.AlterOptions{RemovalsMustMatch: true}, entry)
	return quotasURL, withBrokerMessage(err, message)
}
