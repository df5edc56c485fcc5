package fault

// absentKinds lists faults that are not implemented yet.
func absentKinds() []*Kind {
	why := func(text string) func(*Scene) string { return func(*Scene) string { return text } }
	return []*Kind{
		{
			Name: "corruption", Family: Disks, Does: "flips bits in the files of a stopped server",
			Missing: why("the behavior on damaged files is unspecified"),
		},
	}
}
