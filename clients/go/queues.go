package tidegate

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
)

type queueName struct{ policy, key string }

func nameOf(request Request) queueName { return queueName{request.Policy, request.Key} }

type queue struct {
	name   queueName
	jobs   []*job    // in the order of their arrival
	denial *Decision // the reason why the first job waits; nil while it calls the service
}

// queues has the jobs that wait. Each is in the queue of one of its keys: the last that denied it.
type queues struct {
	arrivals atomic.Int64
	mutex    sync.Mutex
	byName   map[queueName]*queue
}

// lineUp returns whether a job may call the service. If not, it is behind an earlier job, which may have a denial.
func (q *queues) lineUp(j *job) (isFirst bool, denial *Decision) {
	q.mutex.Lock()
	defer q.mutex.Unlock()
	for _, request := range j.requests {
		if ahead := q.byName[nameOf(request)]; ahead != nil && ahead.jobs[0].arrival < j.arrival {
			q.move(j, ahead.name)
			return false, ahead.denial
		}
	}
	if j.queue == nil {
		q.move(j, nameOf(j.requests[0]))
	}
	j.queue.denial = nil
	return true, nil
}

// waitFor moves a job to the queue of the request that holds it up.
func (q *queues) waitFor(j *job, request Request, denial Decision) {
	q.mutex.Lock()
	defer q.mutex.Unlock()
	q.move(j, nameOf(request))
	j.queue.denial = &denial
}

func (q *queues) leave(j *job) {
	q.mutex.Lock()
	defer q.mutex.Unlock()
	q.remove(j)
}

// wake lets the first job of each key call again.
func (q *queues) wake(requests []Request) {
	q.mutex.Lock()
	defer q.mutex.Unlock()
	for _, request := range requests {
		if waiting := q.byName[nameOf(request)]; waiting != nil {
			waiting.wakeFirst()
		}
	}
}

// move needs the mutex, as do the functions below.
func (q *queues) move(j *job, name queueName) {
	if j.queue != nil && j.queue.name == name {
		return
	}
	q.remove(j)
	j.queue = cmp.Or(q.byName[name], &queue{name: name})
	j.queue.jobs = slices.Insert(j.queue.jobs, j.queue.position(j), j)
	q.byName[name] = j.queue
}

func (q *queues) remove(j *job) {
	if j.queue == nil {
		return
	}
	at := j.queue.position(j)
	if j.queue.jobs = slices.Delete(j.queue.jobs, at, at+1); len(j.queue.jobs) == 0 {
		delete(q.byName, j.queue.name)
	} else if at == 0 {
		j.queue.wakeFirst()
	}
	j.queue = nil
}

func (q *queue) position(j *job) int {
	at, _ := slices.BinarySearchFunc(q.jobs, j, func(a, b *job) int { return cmp.Compare(a.arrival, b.arrival) })
	return at
}

func (q *queue) wakeFirst() {
	select {
	case q.jobs[0].wake <- struct{}{}:
	default:
	}
}
