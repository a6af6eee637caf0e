package coordinator

import (
	"maps"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/protocol/coordination/group/consumer"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// TopicQuery identifies a topic search. Equal queries have equal results.
type TopicQuery struct {
	Image  *metadata.Image
	Regex  string // must match the entire topic name
	Client any    // authorization identity; must be comparable
}

// topicSearch is a running search, shared by callers with equal queries.
type topicSearch struct {
	finished chan struct{}
	found    []string
	complete bool // false if canceled
}

// searchClient serializes the searches of one client.
type searchClient struct {
	semaphore actors.Semaphore
	searches  int // running or waiting
}

// searchSliceMillis is the time slice after which a search yields.
const searchSliceMillis = 1

// waitCanceled is the result of Runtime.Wait if its second channel, canceled, is ready.
const waitCanceled = 1

// Search returns the sorted names of the authorized topics that match query, or nil if canceled is
// closed first.
//
// Client-supplied expressions can take a second to evaluate, so coordinator actors must not call
// Search. Searches run one at a time in short time slices, with at most one active search per
// client. Concurrent equal queries share one search.
func (t *TopicTracker) Search(
	r actors.Runtime, query TopicQuery, canceled <-chan struct{}, isAuthorized func(name string) bool,
) []string {
	for {
		search, running := t.joinSearch(query)
		if !running {
			search.found, search.complete = t.runForClient(r, query, canceled, isAuthorized)
			t.finishSearch(query, search)
			return search.found
		}

		if r.Wait(actors.Forever, search.finished, canceled) == waitCanceled {
			return nil
		}
		if search.complete {
			return search.found
		}
		// The caller that ran the search canceled it, so it must start again.
	}
}

// joinSearch returns the search for query, creating it if necessary, and whether it was already
// running.
func (t *TopicTracker) joinSearch(query TopicQuery) (search *topicSearch, running bool) {
	t.mu.Lock()
	defer t.mu.Unlock()

	if t.semaphore == nil {
		t.semaphore = actors.NewSemaphore()
		t.searches = make(map[TopicQuery]*topicSearch)
		t.clients = make(map[any]*searchClient)
	}

	search, running = t.searches[query]
	if !running {
		search = &topicSearch{finished: make(chan struct{})}
		t.searches[query] = search
	}
	return search, running
}

func (t *TopicTracker) finishSearch(query TopicQuery, search *topicSearch) {
	t.mu.Lock()
	delete(t.searches, query)
	t.mu.Unlock()
	close(search.finished)
}

// runForClient runs query after the client's earlier searches finish. It allocates no search state
// while waiting, because a client can queue thousands.
func (t *TopicTracker) runForClient(
	r actors.Runtime, query TopicQuery, canceled <-chan struct{}, isAuthorized func(name string) bool,
) (found []string, done bool) {
	client := t.acquireClient(query.Client)
	defer t.releaseClient(query.Client, client)

	if r.Wait(actors.Forever, client.semaphore, canceled) == waitCanceled {
		return nil, false
	}
	defer client.semaphore.Release()

	return query.matchTopics(r, t.semaphore, canceled, isAuthorized)
}

func (t *TopicTracker) acquireClient(key any) *searchClient {
	t.mu.Lock()
	defer t.mu.Unlock()

	client := t.clients[key]
	if client == nil {
		client = &searchClient{semaphore: actors.NewSemaphore()}
		t.clients[key] = client
	}
	client.searches++
	return client
}

func (t *TopicTracker) releaseClient(key any, client *searchClient) {
	t.mu.Lock()
	defer t.mu.Unlock()
	client.searches--
	if client.searches == 0 {
		delete(t.clients, key)
	}
}

// matchTopics scans all topics, holding semaphore for one time slice at a time. done is false if
// the scan was canceled.
func (q TopicQuery) matchTopics(
	r actors.Runtime, semaphore actors.Semaphore, canceled <-chan struct{}, isAuthorized func(name string) bool,
) (found []string, done bool) {
	pattern, err := consumer.CompileAnchoredRegex(q.Regex)
	if err != nil {
		return nil, true // the group coordinator reports invalid expressions
	}

	names := slices.Collect(maps.Keys(q.Image.Topics))
	for len(names) > 0 {
		if r.Wait(actors.Forever, semaphore, canceled) == waitCanceled {
			return nil, false
		}

		sliceEnd := r.Now().Add(searchSliceMillis * time.Millisecond)
		for len(names) > 0 && !r.Now().After(sliceEnd) {
			name := names[0]
			names = names[1:]
			if pattern.MatchString(name) && isAuthorized(name) {
				found = append(found, name)
			}
		}
		semaphore.Release()
	}

	slices.Sort(found)
	return found, true
}
