//go:build unix

package process

import "fmt"

// ReadUsages reads the usage of every process of pids.
func ReadUsages(pids []int) ([]Usage, error) {
	usages := make([]Usage, len(pids))
	for i, pid := range pids {
		u, err := readUsage(pid)
		if err != nil {
			return nil, fmt.Errorf("process %d: %w", pid, err)
		}
		usages[i] = u
	}
	return usages, nil
}
