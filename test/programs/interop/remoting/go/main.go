// Command interop runs the scenarios with RocketMQ's Go client and prints TAP.
package main

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"sort"
	"strings"
	"sync"
	"time"

	"github.com/apache/rocketmq-client-go/v2/rlog"
)

// A scenario is one behaviour that a RocketMQ client may rely on. It fails by panicking through the functions of check.go.
type scenario struct {
	name  string // group/name
	limit time.Duration
	run   func(k *kit)
}

var scenarios []scenario

func register(name string, limit time.Duration, run func(k *kit)) {
	scenarios = append(scenarios, scenario{name, limit, run})
}

var options struct {
	namesrv, cluster, broker string
	jobs                     int
	list                     bool
}

func main() {
	flag.StringVar(&options.namesrv, "namesrv", "127.0.0.1:9876", "name servers, separated by ;")
	flag.StringVar(&options.cluster, "cluster", "RaftCluster", "cluster")
	flag.StringVar(&options.broker, "broker", "RaftNode00", "broker name")
	flag.IntVar(&options.jobs, "jobs", 4, "scenarios at a time")
	flag.BoolVar(&options.list, "list", false, "list the scenarios and end")
	flag.Parse()
	rlog.SetLogger(silence{})
	chosen := choose(strings.FieldsFunc(strings.Join(flag.Args(), ","), func(r rune) bool { return r == ',' }))
	if options.list {
		for _, s := range chosen {
			fmt.Println(s.name)
		}
		return
	}
	// The client writes to standard output now and then; that is kept for TAP.
	out := os.Stdout
	os.Stdout = os.Stderr
	fmt.Fprintf(out, "TAP version 13\n1..%d\n", len(chosen))
	var lock sync.Mutex
	var group sync.WaitGroup
	number, failed := 0, 0
	queue := make(chan scenario, len(chosen))
	for _, s := range chosen {
		queue <- s
	}
	close(queue)
	for i := 0; i < options.jobs; i++ {
		group.Add(1)
		go func() {
			defer group.Done()
			for s := range queue {
				start := time.Now()
				reason, notes := runOne(s)
				lock.Lock()
				number++
				if reason == "" {
					fmt.Fprintf(out, "ok %d - %s # %.1fs\n", number, s.name, time.Since(start).Seconds())
				} else {
					failed++
					fmt.Fprintf(out, "not ok %d - %s # %s\n", number, s.name, regexp.MustCompile(`\s+`).ReplaceAllString(reason, " "))
				}
				for _, note := range notes {
					fmt.Fprintf(out, "#   %s\n", note)
				}
				lock.Unlock()
			}
		}()
	}
	group.Wait()
	fmt.Fprintf(out, "# go: %d scenarios, %d failed\n", number, failed)
	if failed > 0 {
		os.Exit(1)
	}
}

func choose(wanted []string) []scenario {
	var chosen []scenario
	for _, s := range scenarios {
		group, name, _ := strings.Cut(s.name, "/")
		for _, want := range wanted {
			if want == "all" || want == "everything" || want == group || want == name || want == s.name {
				chosen = append(chosen, s)
				break
			}
		}
	}
	sort.SliceStable(chosen, func(i, j int) bool { return chosen[i].name < chosen[j].name })
	return chosen
}

func runOne(s scenario) (reason string, notes []string) {
	k := &kit{}
	done := make(chan string, 1)
	go func() {
		defer func() {
			if thrown := recover(); thrown != nil {
				done <- fmt.Sprint(thrown)
				return
			}
			done <- ""
		}()
		s.run(k)
	}()
	select {
	case reason = <-done:
	case <-time.After(s.limit):
		reason = fmt.Sprintf("expected an end within %v", s.limit)
	}
	closed := make(chan struct{})
	go func() {
		k.close()
		close(closed)
	}()
	select {
	case <-closed:
	case <-time.After(10 * time.Second):
	}
	return reason, k.allNotes()
}

type silence struct{}

func (silence) Debug(string, map[string]interface{})   {}
func (silence) Info(string, map[string]interface{})    {}
func (silence) Warning(string, map[string]interface{}) {}
func (silence) Error(string, map[string]interface{})   {}
func (silence) Fatal(string, map[string]interface{})   {}
func (silence) Level(string)                           {}
func (silence) OutputPath(string) error                { return nil }
