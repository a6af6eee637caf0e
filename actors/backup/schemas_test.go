package backup

import (
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

var schemasTopic = NewTopic{Name: metadata.Schemas, Partitions: 1}

func (c *fakeCluster) enableRegistry() {
	c.apply(metadata.Command{RegisterNode: &metadata.RegisterNode{
		Node: metadata.Node{ID: 1, Incarnation: 1, Features: metadata.Features, RegistryURL: "http://n1"},
	}})
}

// A producer registers a schema and uses it before each mark. The first registration creates the
// topic.
func TestPointContainsSchemaOfEveryRecord(t *testing.T) {
	c, records := newSource(t, 0)
	c.enableRegistry()
	c.hook = func(operation string, g storage.RaftGroupID) error {
		if operation == string(StepMark) && !c.meta.Image().Topics[c.meta.Image().RaftGroup(g).Topic].Internal {
			if c.meta.Image().Topics[metadata.Schemas] == nil {
				c.addTopic(schemasTopic)
			}
			c.log(metadata.Schemas, 0).produce(1)
			records.produce(1)
		}
		return nil
	}
	for range 2 {
		restored := c.restoredCopy(c.create())
		if restored.meta.Image().Topics[metadata.Schemas] == nil {
			t.Fatal("the point lacks the schemas")
		}
		if schemas, used := restored.log(metadata.Schemas, 0).End, restored.log("t", 0).End; schemas < used {
			t.Errorf("the point has %d schemas, but its records use %d", schemas, used)
		}
	}
}

func TestFilterOmitsSchemasOnlyWithoutRegistry(t *testing.T) {
	c, _ := newSource(t, 1)
	c.addTopic(schemasTopic)
	count := func() int {
		return len(PlanCreate(c.meta.Image(), func(name string) bool { return name == "t" }).Topics)
	}
	before := count()
	if c.enableRegistry(); count() != before+1 {
		t.Errorf("got %d topics with the registry and %d without it, want one more", count(), before)
	}
}

func TestRestoreIntoAnotherRegistryRequiresConfirmation(t *testing.T) {
	c, _ := newSource(t, 3)
	c.enableRegistry()
	c.addTopic(schemasTopic)
	point, target := c.create().ID, newFakeCluster(t, "copy", c.Bucket)
	restoreAs := func(c *fakeCluster, name string, confirmed bool) error {
		_, err := c.restore(RestoreRequest{
			Selector: Selector{Point: point, Topic: "t"}, NewName: name, Confirmed: confirmed,
		})
		return err
	}
	noError(t, restoreAs(c, "same-registry", false))
	noError(t, restoreAs(target, "no-registry", false))
	target.enableRegistry()
	wantError(t, restoreAs(target, "empty-registry", false), "--topic _schemas")

	target.addTopic(schemasTopic)
	wantError(t, restoreAs(target, "other-registry", false), "can identify other schemas")
	_, err := target.restore(RestoreRequest{Selector: Selector{Point: point}, SkipExisting: true})
	wantError(t, err, "can identify other schemas")
	noError(t, restoreAs(target, "confirmed", true))

	target.deleteTopic(metadata.Schemas)
	_, err = target.restore(RestoreRequest{Selector: Selector{Point: point, Topic: metadata.Schemas}})
	noError(t, err)
	noError(t, restoreAs(target, "restored-registry", false))
}

func TestInterruptedRestoreWithSchemasResumes(t *testing.T) {
	c, _ := newSource(t, 3)
	c.addTopic(schemasTopic)
	c.log(metadata.Schemas, 0).produce(5)
	req, target := RestoreRequest{Selector: Selector{Point: c.create().ID}}, newFakeCluster(t, "copy", c.Bucket)
	target.enableRegistry()
	target.once("import", func() { target.hook = func(string, storage.RaftGroupID) error { return errInjected } })
	_, err := target.restore(req)
	wantError(t, err, errInjected.Error())
	target.hook = nil
	_, err = target.restore(req)
	noError(t, err)
	wantSameLog(t, target.log(metadata.Schemas, 0), c.log(metadata.Schemas, 0))
}

func TestRestoreWithoutSchemasRequiresConfirmation(t *testing.T) {
	c, _ := newSource(t, 3)
	c.enableRegistry()
	c.addTopic(schemasTopic)
	c.log(metadata.Schemas, 0).produce(1)
	req := RestoreRequest{Selector: Selector{Point: c.create().ID, Topic: "t"}, NewName: "copy"}
	c.hook = func(operation string, _ storage.RaftGroupID) error {
		if operation == "merge" {
			return errInjected
		}
		return nil
	}
	_, err := c.restore(req)
	wantError(t, err, "add --yes")
	if c.meta.Image().Topics["copy"] != nil {
		t.Error("the rejected restore created its topic")
	}
	req.Confirmed = true
	report, err := c.restore(req)
	noError(t, err)
	if !strings.Contains(strings.Join(report.Warnings, "; "), "may lack their schemas") {
		t.Errorf("got warnings %q, want the failed merge", report.Warnings)
	}
}
