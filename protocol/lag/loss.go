package lag

import "time"

// Loss counts the offsets of a partition that were deleted before a group committed them. The
// coordinator stores it with the committed offset.
type Loss struct {
	Offsets   int64 `json:"Offsets"`
	CountedTo int64 `json:"CountedTo"` // deleted offsets below it are counted, or held no pending record
	Committed int64 `json:"Committed"` // the group's committed offset at the latest loss
	// Time is the time of the latest loss in Unix milliseconds, for alerts. It does not advance
	// while an unassigned partition remains at the same offset, so an abandoned partition is reported
	// only once. It is 0 if the consumers may have started after all lost offsets.
	Time int64 `json:"Time"`
	// ResumedAt is the first commit after the latest loss, or 0. Consumers that reset their position
	// to the log end have skipped the offsets from CountedTo up to it.
	ResumedAt int64 `json:"ResumedAt,omitzero"`
	// Uncertain reports that the group has passed deleted offsets of which it may have missed some.
	// Offsets is then a lower bound.
	Uncertain bool `json:"Uncertain,omitzero"`
}

// Exists reports whether the group has lost offsets, or may have.
func (l Loss) Exists() bool { return l.Offsets > 0 || l.Uncertain }

// AfterCommit returns l for a consumer's commit that replaces the offset previous.
func (l Loss) AfterCommit(previous, offset int64) Loss {
	if l.Offsets > 0 && l.ResumedAt == 0 && previous < l.CountedTo && offset >= l.CountedTo {
		l.ResumedAt = offset
	}
	return l
}

// AfterReset returns l for an operator's choice of the offset, which skips nothing by accident.
func (l Loss) AfterReset() Loss {
	if l.Offsets > 0 {
		l.ResumedAt = l.CountedTo
	}
	return l
}

// MaxMarkers is the largest gap between offsets that may consist of transaction markers if its
// contents are unknown. Many clients never commit past trailing markers.
const MaxMarkers = 16

// CurrentLoss returns Loss with the deleted offsets after the group's position that it does not
// include yet.
func (p Partition) CurrentLoss(now time.Time) Loss {
	l := p.Loss
	gap := p.Start - max(p.Committed+p.Completed, l.CountedTo)
	if !p.hasLossPosition() || gap <= 0 || p.isOnlyCommittedDeleted() {
		return l
	}

	l.CountedTo = p.Start
	if mayBeOnlyMarkers := gap <= MaxMarkers && p.OffsetLag() <= 0; mayBeOnlyMarkers {
		l.Uncertain = true
		return l
	}
	l.Offsets += gap
	l.Committed, l.Time, l.ResumedAt = p.Committed, now.UnixMilli(), 0
	return l
}

// Deleted returns the number of lost offsets that Loss does not include yet.
func (p Partition) Deleted() int64 { return p.CurrentLoss(time.Time{}).Offsets - p.Loss.Offsets }

// IsLossUncertain reports whether the group may have lost offsets that Lost does not count.
func (p Partition) IsLossUncertain() bool { return p.CurrentLoss(time.Time{}).Uncertain }

// hasLossPosition reports whether p determines the offset from which deleted offsets count. Without
// a commit, only a LossTracker knows the position before the first loss.
func (p Partition) hasLossPosition() bool { return p.Committed >= 0 || p.Loss.Offsets > 0 }

// isOnlyCommittedDeleted reports whether the log starts directly after the committed offset. That
// is no evidence of a loss, because some clients commit the last offset that they have processed.
func (p Partition) isOnlyCommittedDeleted() bool { return p.Start == p.Committed+1 }

// Lost returns the number of offsets that were deleted before the group committed them. It
// returns Unknown instead of 0 if the group may have lost any.
func (p Partition) Lost() int64 {
	lost := p.Loss.Offsets + p.Deleted()
	if lost == 0 && (p.Start < 0 || p.IsLossUncertain()) {
		return Unknown
	}
	return lost
}

// LossSample is the input of a LossTracker.
type LossSample struct {
	Partition
	Time     time.Time
	Assigned bool // the partition is assigned to a member
	Share    bool // Committed is a share group's start offset, which is never a processed offset
	// InitialStart is the first offset of a partition that was recreated after its log was lost. The
	// gap before it is not a number of records.
	InitialStart int64
}

// lossConfirmation is the time for which a position must remain below the log start. Until then,
// the consumer may have fetched the records and be about to commit them. It exceeds the default
// auto.commit.interval.ms.
const lossConfirmation = 8 * time.Second

// LossTracker derives the Loss of one group and partition from periodic samples. The zero value is
// ready to use.
//
// Like the lag, it counts from the committed offset or, without one, from the log start in its first
// sample. A commit does not reveal whether the consumer processed the offsets that it passes, and a
// fetch names no group. If a position at risk moves past deleted offsets, the Loss is therefore
// Uncertain. Other positions are exempt, because applications trim a log up to their commit.
type LossTracker struct {
	Loss Loss

	committed   int64 // in the previous sample
	pendingFrom int64 // the offsets from committed up to it hold no pending record
	neededFrom  int64 // the consumers need the offsets from it under every auto.offset.reset
	deletedAt   int64 // Unix milliseconds since which pendingFrom is below the log start, or 0
	sampled     bool
	wasRetained bool // pendingFrom was seen within the log
	wasAtRisk   bool // pendingFrom was deleted or close to its retention limit in the previous sample
}

// Update processes a sample and returns the number of newly lost offsets. The caller must store
// t.Loss if it differs from s.Loss.
func (t *LossTracker) Update(s LossSample) (lost int64) {
	if s.Loss.CountedTo >= t.Loss.CountedTo {
		t.Loss = s.Loss
	}

	if !t.sampled || s.Committed != t.committed {
		passedTo := min(s.Committed, s.Start)
		if t.wasAtRisk && passedTo > max(t.pendingFrom, t.neededFrom, t.Loss.CountedTo, s.InitialStart) {
			t.Loss.Uncertain, t.Loss.CountedTo = true, passedTo
		}

		*t = LossTracker{Loss: t.Loss, committed: s.Committed, pendingFrom: s.Committed, sampled: true}
		if s.Committed < 0 {
			t.neededFrom = s.End
		}
	}

	s.Loss = t.Loss
	t.passProcessed(s)

	usedSoon, _ := s.RetentionUsed(s.Time.Add(lossConfirmation))
	t.wasAtRisk = t.pendingFrom < s.Start || usedSoon >= RetentionWarning
	if t.pendingFrom >= s.Start {
		t.passHarmless(s)
		return 0
	}

	now := s.Time.UnixMilli()
	if t.deletedAt == 0 {
		t.deletedAt = now
	}
	if now-t.deletedAt < lossConfirmation.Milliseconds() {
		return 0
	}
	return t.count(s)
}

// passProcessed advances pendingFrom past the offsets whose deletion does not prove a loss.
func (t *LossTracker) passProcessed(s LossSample) {
	t.pendingFrom = max(t.pendingFrom, s.InitialStart, s.Committed+s.Completed)

	mayBeProcessed := !s.Share && s.Committed >= 0 && s.isOnlyCommittedDeleted()
	hasUnknownContents := !t.wasRetained && s.Deleted() == 0
	if hasUnknownContents && t.pendingFrom < s.Start {
		t.Loss = s.CurrentLoss(s.Time)
	}
	if mayBeProcessed || hasUnknownContents {
		t.pendingFrom = max(t.pendingFrom, s.Start)
	}
}

// passHarmless advances pendingFrom, which must be within the log, to the first pending record.
func (t *LossTracker) passHarmless(s LossSample) {
	t.wasRetained = true
	switch s.Next.Outcome {
	case Found:
		t.pendingFrom = max(t.pendingFrom, s.Next.Offset)
	case NoRecord:
		t.pendingFrom = max(t.pendingFrom, s.End)
	case NotSearched:
	}

	// Clients and later coordinators cannot read the deleted offsets to see that they were harmless.
	if s.hasLossPosition() && s.Committed < s.Start {
		t.Loss.CountedTo = max(t.Loss.CountedTo, s.Start)
	}
}

// count adds the offsets from pendingFrom to the log start to the loss, except those that it already
// covers, and returns their number.
func (t *LossTracker) count(s LossSample) (lost int64) {
	lost = s.Start - max(t.pendingFrom, t.Loss.CountedTo)
	if lost <= 0 {
		return 0
	}

	isNewLoss := t.Loss.Time == 0 || t.Loss.Committed != t.committed
	if s.Start > t.neededFrom && (isNewLoss || s.Assigned) {
		t.Loss.Time = s.Time.UnixMilli()
	}
	t.Loss.Offsets += lost
	t.Loss.CountedTo = s.Start
	t.Loss.Committed = t.committed
	t.Loss.ResumedAt = 0
	return lost
}
