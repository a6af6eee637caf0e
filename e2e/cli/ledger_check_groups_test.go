//go:build diagnosis

package cli

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

func (l *ledger) checkGroupDescribe() {
	names := slices.Sorted(maps.Keys(l.groups))
	for _, p := range l.observe(ledgerAdmin, "group describe "+strings.Join(names, " ")) {
		p.command = "group describe"
		l.check(p, func(f figures) {
			g := l.groups[f.text("group")]
			names = slices.DeleteFunc(names, func(name string) bool { return name == g.name })
			l.checkGroup(f, g)
		})
	}
	l.addMissing("group describe", names)
}

func (l *ledger) checkGroup(f figures, g *groupLog) {
	if kind := f.text("type"); kind != g.kind {
		f.errorf("type", "got %s, want %s", kind, g.kind)
	}

	members := 0
	if g.member != nil {
		members = 1
	}
	f.expect("member_count", exactly(members))
	f.expect("total_lag", g.lag(f.at))
	f.expect("offsets_without_commit", g.withoutCommit(f.at))
	f.exempt("any election changes it", "coordinator")
	f.exempt("the coordinator chooses its epochs", "epoch", "assignment_epoch")
	f.each("members", func(member figures) {
		member.expectNone("instance")
		member.exempt("the coordinator chooses its epochs", "epoch")
	})

	rows := 0
	f.each("lag", func(row figures) {
		rows++
		name := fmt.Sprintf("%s-%v", row.text("topic"), row.take("partition"))
		if p := g.named(name); p != nil {
			l.checkPosition(row, p)
		} else {
			row.errorf("partition", "the group does not use the topic of %s", name)
		}
	})
	if rows != len(g.positions) {
		f.errorf("lag", "got %d partitions, want %d", rows, len(g.positions))
	}
}

func (l *ledger) checkPosition(f figures, p *groupPosition) {
	f.expect("start", exactly(p.log.start))
	f.expect("end", p.log.offsets.total(f.at))
	f.expectNone("committed_leader_epoch") // The ledger's commits have none.

	if p.hasCommit() {
		f.expect("committed", p.committed.total(f.at))
	} else {
		f.expectNone("committed")
	}

	if p.isLagUnknown() {
		f.expectNone("lag")
		f.expectNone("lag_seconds")
	} else {
		f.expect("lag", p.lag(f.at))
		f.expect("lag_seconds", p.timeLag(f.at, l.arrivalDelay()).within(0.05))
	}

	if !p.hasCommit() && p.log.start > 0 {
		f.expectNone("lost")
	} else {
		f.expect("lost", p.deleted(f.at))
	}
}
