package main

import (
	"fmt"
	"reflect"
	"sort"
	"time"
)

func that(holds bool, expectation string, args ...interface{}) {
	if !holds {
		panic("expected " + fmt.Sprintf(expectation, args...))
	}
}

func equal(what string, expected, actual interface{}) {
	if !reflect.DeepEqual(expected, actual) {
		panic(fmt.Sprintf("%s: expected %v, got %v", what, expected, actual))
	}
}

func works(what string, err error) {
	if err != nil {
		panic(fmt.Sprintf("%s: expected no error, got %v", what, err))
	}
}

func between(what string, low, high, actual time.Duration) {
	if actual < low || actual > high {
		panic(fmt.Sprintf("%s: expected %v to %v, got %v", what, low, high, actual))
	}
}

func eventually(what string, limit time.Duration, holds func() bool) {
	for end := time.Now().Add(limit); ; time.Sleep(50 * time.Millisecond) {
		if holds() {
			return
		}
		if time.Now().After(end) {
			panic(fmt.Sprintf("expected within %v: %s", limit, what))
		}
	}
}

// Checks that each expected key arrived exactly once, and no other.
func exactlyOnce(what string, expected, actual []string) {
	seen := map[string]int{}
	for _, key := range actual {
		seen[key]++
	}
	var missing, duplicated, unexpected []string
	for _, key := range expected {
		if seen[key] == 0 {
			missing = append(missing, key)
		} else if seen[key] > 1 {
			duplicated = append(duplicated, key)
		}
		delete(seen, key)
	}
	for key := range seen {
		unexpected = append(unexpected, key)
	}
	sort.Strings(unexpected)
	if len(missing)+len(duplicated)+len(unexpected) > 0 {
		panic(fmt.Sprintf("%s: expected %d messages once each; missing %d %.10q, duplicated %d %.10q, unexpected %d %.10q", what, len(expected),
			len(missing), head(missing), len(duplicated), head(duplicated), len(unexpected), head(unexpected)))
	}
}

func head(keys []string) []string {
	if len(keys) > 10 {
		return keys[:10]
	}
	return keys
}
