package group

import (
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// run executes script commands and returns the output of the last command. See TestScripts.
func (s *script) run(t *testing.T, lines ...string) string {
	t.Helper()
	for _, line := range lines {
		fields := strings.Fields(line)
		d := &datadriven.TestData{Pos: line, Cmd: fields[0]}
		for _, field := range fields[1:] {
			key, value, _ := strings.Cut(field, "=")
			d.CmdArgs = append(d.CmdArgs, datadriven.CmdArg{Key: key, Vals: []string{value}})
		}
		s.out = nil
		s.step(t, d)
	}
	return strings.Join(s.out, "\n")
}

// expect executes a script command and checks that its output contains want.
func (s *script) expect(t *testing.T, line, want string) {
	t.Helper()
	if got := s.run(t, line); !strings.Contains(got, want) {
		t.Errorf("%s: got %q, want %q", line, got, want)
	}
}

func TestLeaveGroupRemovesConsumerProtocolMember(t *testing.T) {
	for _, identity := range []string{"id=a", "instance=i", "id=a instance=i"} {
		s := newScript()
		s.run(t, "consume as=a instance=i")
		s.expect(t, "leave id=b instance=i", "FENCED_INSTANCE_ID")
		s.expect(t, "leave "+identity, "ok")
		s.expect(t, "describe", "Empty")
	}
}

func TestPreferredAssignorChangeBumpsEpoch(t *testing.T) {
	s := newScript()
	for _, id := range []string{"a", "b", "c"} {
		s.run(t, "consume assignor=uniform as="+id+" instance="+id, "consume epoch=-2 as="+id+" instance="+id)
	}
	for _, step := range []struct{ id, want string }{
		{"a", "epoch=3 assigned=3 by uniform"},
		{"b", "epoch=4 assigned=4 by range"},
		{"c", "epoch=4 assigned=4 by range"},
	} {
		s.run(t, "consume assignor=range as=new-"+step.id+" instance="+step.id)
		s.expect(t, "describe", step.want)
	}
}

func TestUpgradeRejectsAssignmentUserData(t *testing.T) {
	for userData, want := range map[string]string{"": "b epoch=", "custom": "GROUP_ID_NOT_FOUND"} {
		s, assignment := newScript(), kmsg.ConsumerMemberAssignment{UserData: []byte(userData)}
		s.run(t, "join as=a version=3", "sync id=a-1 gen=1 assign=a-1/"+string(assignment.AppendTo(nil)))
		s.expect(t, "consume as=b", want)
		s.run(t, "leave id=a-1")
		s.expect(t, "consume as=b", "b epoch=")
	}
}

func TestDescribeIncludesPartitionsAwaitingRevocation(t *testing.T) {
	s := newScript()
	s.run(t, "topic partitions=3", "consume as=a", "consume as=b")
	s.expect(t, "consume as=a epoch=1", "has t[0 1]")
	s.expect(t, "describe", "a epoch=1 has t[0 1 2] of t[0 1]")
}

func TestRegexRepetitionLimit(t *testing.T) {
	s := newScript()
	s.run(t, "topic partitions=1")
	s.expect(t, "consume as=a regex=[a-z0-9._-]{1,249}", "has t[0]")
	s.expect(t, "consume as=b regex=[a-z]{1,1000}", "INVALID_REGULAR_EXPRESSION")
}

func TestDescribeReportsMissingRegexAsEmpty(t *testing.T) {
	s := newScript()
	s.run(t, "consume as=a")
	g := s.coordinator.Consumer.Describe("g", func([16]byte) string { return "t" })
	if got := g.Members[0].SubscribedTopicRegex; got == nil || *got != "" {
		t.Errorf("got regex %v, want an empty string", got)
	}
}
