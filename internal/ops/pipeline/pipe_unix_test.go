//go:build unix

package pipeline

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestAFileThatIsAPipeCanBeInterruptedAndHasALimit(t *testing.T) {
	for want, write := range map[error]func(pipe *os.File, cancel func()){
		context.Canceled: func(_ *os.File, cancel func()) { cancel() },
		ErrFile: func(pipe *os.File, _ func()) {
			for err := error(nil); err == nil; {
				_, err = pipe.Write(make([]byte, 64<<10))
			}
		},
	} {
		name := filepath.Join(t.TempDir(), "pipe")
		if err := syscall.Mkfifo(name, 0o600); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() {
			pipe, err := os.OpenFile(name, os.O_WRONLY, 0)
			if err != nil {
				t.Error(err)
				return
			}
			defer pipe.Close()
			write(pipe, cancel)
			<-t.Context().Done()
		}()
		if _, err := Read(ctx, name, ParseOptions{}); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}
