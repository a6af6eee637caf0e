---- MODULE TroupeTrace ----
(* Adapts Traceetcdraft, the trace specification of go.etcd.io/raft/v3, to Troupe. There are two
   differences:

   1. Every log starts with the same entries in term 5, instead of the etcd/raft bootstrap entries.
   2. Storage writes are asynchronous, so a crash can lose a write that Ready already issued. A
      replica may restart with any prefix of its log and an older commit index. The invariants fail
      if the lost state was required for safety. *)
EXTENDS Traceetcdraft

TroupeInitialEntry(i) == [term |-> 5, type |-> "ConfigEntry", value |-> [newconf |-> BootstrappedConfig(i), learners |-> {}]]

TroupeInitLogVars ==
    /\ log = [i \in Server |-> [index \in 1..LastBootstrapLog[i].event.log |-> TroupeInitialEntry(i)]]
    /\ commitIndex = [i \in Server |-> LastBootstrapLog[i].event.state.commit]

\* Server i crashes and restarts in a term, with a vote, with the first n entries of its log and a commit index.
Crash(i, term, vote, n, commit) ==
    /\ term <= durableState[i].currentTerm
    /\ n <= Len(log[i])
    /\ commit <= Min({n, durableState[i].commitIndex})
    /\ state' = [state EXCEPT ![i] = Follower]
    /\ votesResponded' = [votesResponded EXCEPT ![i] = {}]
    /\ votesGranted' = [votesGranted EXCEPT ![i] = {}]
    /\ matchIndex' = [matchIndex EXCEPT ![i] = [j \in Server |-> 0]]
    /\ pendingConfChangeIndex' = [pendingConfChangeIndex EXCEPT ![i] = 0]
    /\ pendingMessages' = ClearPendingMessages(i)
    /\ currentTerm' = [currentTerm EXCEPT ![i] = term]
    /\ votedFor' = [votedFor EXCEPT ![i] = vote]
    /\ log' = [log EXCEPT ![i] = SubSeq(@, 1, n)]
    /\ commitIndex' = [commitIndex EXCEPT ![i] = commit]
    /\ config' = [config EXCEPT ![i] = durableState[i].config]
    /\ durableState' = [durableState EXCEPT ![i] =
        [currentTerm |-> term, votedFor |-> vote, log |-> n, commitIndex |-> commit, config |-> @.config]]
    /\ UNCHANGED <<messages, reconfigCount>>

TroupeRestartIfLogged(i) ==
    /\ LoglineIsNodeEvent("InitState", i)
    /\ LET s == logline.event IN Crash(i, s.state.term, s.state.vote, s.log, s.state.commit)
    /\ ValidatePostStates(i)

\* Allowed transitions: etcd/raft's steps, and crashes.
TroupeSpec ==
    Init /\ [][NextDynamic \/ \E i \in Server : Crash(i, currentTerm'[i], votedFor'[i], Len(log'[i]), commitIndex'[i])]_vars
====
