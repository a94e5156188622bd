// Reads a history of chat rooms as JSON from stdin, and prints the rooms whose history isn't linearizable, one on each
// line. A room is a list of lines, with the operations "add" and "read". See ../check.ts for the format.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"math"
	"os"
	"slices"

	"github.com/anishathalye/porcupine"
)

type operation struct {
	Room       string
	Add        string   // empty for a read
	Read       []string // the result of a read
	Start, End int64
	Failed     bool
}

func main() {
	var history []operation
	if err := json.NewDecoder(os.Stdin).Decode(&history); err != nil {
		log.Fatal(err)
	}
	rooms := map[string][]operation{}
	for _, each := range history {
		rooms[each.Room] = append(rooms[each.Room], each)
	}
	for room, operations := range rooms {
		if !isLinearizable(operations) {
			fmt.Println(room)
		}
	}
}

// The last operation must be a read that began after all others had ended. Lines are unique and never removed, so that
// read shows the only order in which they can have been added, and the state of the model is just a count of lines.
// Otherwise Porcupine would try every order of concurrent adds.
func isLinearizable(operations []operation) bool {
	last := operations[len(operations)-1]
	var history []porcupine.Operation
	for i, each := range operations {
		if last.Add != "" || last.Failed || (i < len(operations)-1 && each.End > last.Start) {
			log.Fatalf("the history of %q doesn't end with a read of its own", last.Room)
		}
		// A failed add can take effect at any later time, or never.
		if each.Failed {
			if each.Add == "" || !slices.Contains(last.Read, each.Add) {
				continue
			}
			each.End = math.MaxInt64
		}
		history = append(history, porcupine.Operation{Input: each, Call: each.Start, Return: each.End})
	}
	return porcupine.CheckOperations(porcupine.Model{
		Init: func() any { return 0 },
		Step: func(state, input, _ any) (bool, any) {
			count, each := state.(int), input.(operation)
			if each.Add == "" {
				return slices.Equal(each.Read, last.Read[:count]), count
			}
			return count < len(last.Read) && last.Read[count] == each.Add, count + 1
		},
	}, history)
}
