package validreq

import (
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// defaultRequest returns a request for the client's topic with one element per array and short
// waits.
func (c *Client) defaultRequest(key kmsg.Key) kmsg.Request {
	r := kmsg.RequestForKey(int16(key))
	if d, ok := r.(interface{ Default() }); ok {
		d.Default()
	}
	c.Fill(reflect.ValueOf(r).Elem(), "")
	return r
}

// Fill recursively populates v with defaults based on its field name.
func (c *Client) Fill(v reflect.Value, name string) {
	switch {
	case v.Type() == reflect.TypeFor[kmsg.Tags]():
		// A default request has no unknown tagged fields.
	case v.Type() == reflect.TypeFor[[16]byte]():
		if name == "TopicID" {
			v.Set(reflect.ValueOf(c.topicID))
		}
	case v.Kind() == reflect.Struct:
		c.fillFields(v)
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		if name == "Records" {
			v.SetBytes(Batch)
		}
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		c.Fill(v.Index(0), strings.TrimSuffix(name, "s"))
	case v.Kind() == reflect.Pointer:
		if !slices.Contains(nullFields, name) {
			v.Set(reflect.New(v.Type().Elem()))
			c.Fill(v.Elem(), name)
		}
	case v.Kind() == reflect.String:
		v.SetString(c.defaultString(name))
	case v.CanInt():
		v.SetInt(defaultInt(name, v.Int()))
	}
}

// nullFields lists the nullable fields that typical clients omit.
var nullFields = []string{
	"TransactionID", "InstanceID", "ClusterID", "MemberID", "OwnerPrincipalType", "OwnerPrincipalName",
	"TransactionalIDPattern",
}

func (c *Client) fillFields(v reflect.Value) {
	if d, ok := v.Addr().Interface().(interface{ Default() }); ok {
		d.Default()
	}

	for i := range v.NumField() {
		if v.Type().Field(i).IsExported() {
			c.Fill(v.Field(i), v.Type().Field(i).Name)
		}
	}
}

// defaultInt returns a working value for the named field, or current if that is already usable.
func defaultInt(name string, current int64) int64 {
	switch {
	case name == "TimeoutMillis":
		return 10_000
	case name == "MaxWaitMillis":
		return 50
	case name == "MaxBytes", name == "PartitionMaxBytes":
		return 1 << 20
	case name == "Acks":
		return -1
	case name == "ReplicationFactor", name == "Replica":
		return 1
	case name == "Count", name == "NumPartitions":
		return 2
	}
	return current
}

// defaultString returns a valid value for the named field.
func (c *Client) defaultString(name string) string {
	switch {
	case strings.Contains(name, "Topic"), name == "ResourceName":
		return c.topic
	case strings.Contains(name, "Group"), name == "CoordinatorKey":
		return c.resourceName("group")
	case strings.Contains(name, "Member"):
		return ""
	case name == "ClientSoftwareName", name == "ClientSoftwareVersion", name == "Value":
		return "100000"
	case name == "Name":
		return "retention.ms"
	}
	return "name"
}
