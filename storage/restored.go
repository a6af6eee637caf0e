package storage

// TermsApart is more elections than a replica is taken to have missed: between the moments at which
// two disks are saved, or while it was away before a recovery.
const TermsApart = 1 << 16

// Restored notes on the disk of a node that does not run that it is to be used as it is, though it
// holds what it held some time ago, as the disks of all other nodes do: see Node.Restored.
//
// They may have been saved one after the other. A leader whose disk was saved before an election
// would then lead again in a term of which another disk has entries by another leader: the same by
// index and term, and not by what they say. So every replica goes on in a term that none was in.
func Restored(s Store) (Node, error) {
	n, err := s.Node()
	if err != nil {
		return n, err
	}
	states, err := s.Replicas()
	if err != nil {
		return n, err
	}
	if err := raiseTerms(s, states); err != nil {
		return n, err
	}
	// the metadata may be of before the last replicas here, and not know that they began
	if err := s.SetBegun(0); err != nil {
		return n, err
	}
	return n, s.WriteNode(n.Restored())
}

// raiseTerms writes as many replicas at a time as one transaction takes. Who does it again after a
// crash only raises terms further.
func raiseTerms(s Store, states []State) error {
	var appends []Append
	var cost Cost
	for _, state := range states {
		state.Term, state.Vote = state.Term+TermsApart, 0
		a := Append{State: state}
		if !cost.Plus(a.Cost()).Fits() {
			if err := s.Write(appends); err != nil {
				return err
			}
			appends, cost = nil, Cost{}
		}
		appends, cost = append(appends, a), cost.Plus(a.Cost())
	}
	return s.Write(appends)
}
