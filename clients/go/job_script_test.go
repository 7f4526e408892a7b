package tidegate

// The fixture for the tests of the send window. It runs on the fake clock of synctest.

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// Results of "reserve".
const (
	allowedWithRoom = `{"allowed":true,"id":"a","ttlMs":60000,"room":[{"jobs":256,"gapUs":0}]}`
	longDenial      = `{"allowed":false,"retryAfterMs":60000}`
)

// A jobScript starts jobs on a client, plays the service for them, and counts what becomes of them. Each call of
// "reserve" stays in flight until the test answers it.
type jobScript struct {
	client  *Client
	ctx     context.Context
	cancels []context.CancelFunc // by job

	mu       sync.Mutex
	inFlight []delayedCall // in the order of the jobs
	started  []int         // the numbers of the jobs that were allowed
	ended    int           // jobs whose Schedule has returned
	settled  int           // settlements received
}

type delayedCall struct {
	jobArrival time.Time
	result     chan string
}

// withJobs runs a test with equal jobs, which are numbered from 0 in the order of their arrival.
func withJobs(t *testing.T, count int, test func(*testing.T, *jobScript)) {
	synctest.Test(t, func(t *testing.T) {
		client := newTestClient(t, time.Minute, "http://a")
		s := &jobScript{client: client, ctx: t.Context()}
		serveOverPipes(client, s.serve)
		for range count {
			s.schedule(Units(1))
		}

		test(t, s)

		// synctest requires that all goroutines end.
		for _, cancel := range s.cancels {
			cancel()
		}
		synctest.Wait()
		s.answerAll(longDenial)
	})
}

// serve returns the result of a call. For a reserve, it blocks until the test has given one.
func (s *jobScript) serve(encoded []byte) string {
	var call struct {
		Method method
		Body   struct{ Waiter waiterHint }
	}
	_ = json.Unmarshal(encoded, &call)

	if call.Method == methodSettle {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.settled++
		return `{"settled":true}`
	}
	return <-s.delay(call.Body.Waiter)
}

// delay adds a call to those in flight, and returns the channel of its result.
func (s *jobScript) delay(hint waiterHint) <-chan string {
	// A call does not name its job, but its hint has the job's age, and no two jobs are equally old.
	waited := time.Duration(hint.WaitedMs * float64(time.Millisecond))
	call := delayedCall{jobArrival: time.Now().Add(-waited), result: make(chan string, 1)}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.inFlight = append(s.inFlight, call)
	// Calls that are sent at the same instant arrive in any order.
	slices.SortFunc(s.inFlight, func(a, b delayedCall) int { return a.jobArrival.Compare(b.jobArrival) })
	return call.result
}

// schedule starts the next job.
func (s *jobScript) schedule(cost Cost) {
	ctx, cancel := context.WithCancel(s.ctx)
	number := len(s.cancels)
	s.cancels = append(s.cancels, cancel)
	go func() {
		turn, err := s.client.Schedule(ctx, Never, Request{Policy: "mail", Key: "smtp", Cost: cost})
		s.mu.Lock()
		defer s.mu.Unlock()
		s.ended++
		if err == nil && turn.Allowed {
			s.started = append(s.started, number)
		}
	}()
	time.Sleep(time.Millisecond) // so that each job has a different age
}

// cancelJob ends the context of a job, and waits for the effects.
func (s *jobScript) cancelJob(number int) {
	s.cancels[number]()
	synctest.Wait()
}

// The first two calls in flight, as arguments of answer.
const (
	oldestCall = 0
	secondCall = 1
)

// answer ends a call in flight. The calls are indexed by the age of their jobs.
func (s *jobScript) answer(index int, result string) {
	s.mu.Lock()
	s.inFlight[index].result <- result
	s.inFlight = slices.Delete(s.inFlight, index, index+1)
	s.mu.Unlock()
	synctest.Wait()
}

// answerAll answers the calls that are in flight now, but not those that follow from them. It returns their number.
func (s *jobScript) answerAll(result string) int {
	count := s.callsInFlight()
	for range count {
		s.answer(oldestCall, result)
	}
	return count
}

func (s *jobScript) callsInFlight() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.inFlight)
}

// openWindow brings the calls of two jobs in flight at once. It needs at least four jobs. The window begins with a size
// of 0, at which only the first job calls, and each allowed job widens it by one.
func (s *jobScript) openWindow() {
	s.answerAll(allowedWithRoom) // job 0 starts, and job 1 calls alone
	s.answerAll(allowedWithRoom) // job 1 starts, and jobs 2 and 3 call together
}
