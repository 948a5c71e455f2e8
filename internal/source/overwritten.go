package source

// Overwritten is the error of a file whose imported lines have changed. Err has its text.
type Overwritten struct {
	File string
	Err  error
}

func (e Overwritten) Error() string { return e.Err.Error() }
func (e Overwritten) Unwrap() error { return e.Err }
