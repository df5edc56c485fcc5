package fault

// absentKinds are faults that a cluster like this one should be put through, and that the program has no command for yet.
func absentKinds() []*Kind {
	why := func(text string) func(*Scene) string { return func(*Scene) string { return text } }
	return []*Kind{
		{Name: "corruption", Family: Disks, Does: "flips bits in the files of a stopped server", Missing: why("what the program promises about damaged files is not settled yet")},
	}
}
