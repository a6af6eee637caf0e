package storage

// RecoveryTermGap exceeds the number of elections that a replica is assumed to miss between the
// backups of two disks, or while offline before a recovery.
const RecoveryTermGap = 1 << 16

// maxRestoreJitter limits the random part of a restore's term gap. It is well below
// RecoveryTermGap, so that the next gap also exceeds the difference between two disks.
const maxRestoreJitter = RecoveryTermGap / 4

// MarkRestored marks the store of a stopped node as restored from a cluster-wide backup, so that
// its stale state is accepted. See Node.Restored.
//
// The disks may have been backed up at different times. A leader backed up before an election could
// then win a term in which another disk holds a different leader's entries, producing conflicting
// entries with the same index and term. To prevent this, every replica advances to an unused term.
//
// random varies that term. Otherwise, two restores of one backup would write different records in
// the same leader epoch, and mirrors and consumers could not detect the truncation (KIP-320).
func MarkRestored(s Store, random uint64) (Node, error) {
	n, err := s.Node()
	if err != nil {
		return n, err
	}

	states, err := s.Replicas()
	if err != nil {
		return n, err
	}
	if err := raiseTerms(s, states, RecoveryTermGap+random%maxRestoreJitter); err != nil {
		return n, err
	}

	// The restored metadata may predate the newest replicas on this disk and not record that they
	// started.
	if err := s.SetMaxCreatedReplica(0); err != nil {
		return n, err
	}
	return n, s.WriteNode(n.Restored())
}

// raiseTerms adds gap to each replica's term, batching writes up to the transaction limit.
// Repeating it after a crash is safe.
func raiseTerms(s Store, states []State, gap uint64) error {
	var appends []Append
	var cost Cost
	for _, state := range states {
		state.Term += gap
		state.Vote = 0
		a := Append{State: state}

		if !cost.Plus(a.Cost()).Fits() {
			if err := s.Write(appends); err != nil {
				return err
			}
			appends = nil
			cost = Cost{}
		}
		appends = append(appends, a)
		cost = cost.Plus(a.Cost())
	}
	return s.Write(appends)
}
