// A provider for Ostler in Go (docs/providers/custom.md), as a command or as a webhook:
//
//	go build machines.go
//	./machines list|launch|terminate        with a JSON request on standard input
//	TOKEN=secret ./machines serve 8100      on port 8100 of this host
//
// Its machines are processes on this host: replace exec and syscall with calls to your own API.
package main

import (
	"crypto/subtle"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
)

// Request is Ostler's request. `list` has none, and `terminate` has only the ID.
type Request struct {
	ID          string            `json:"id"`
	Token       string            `json:"token"`
	Template    map[string]any    `json:"template"`
	Environment map[string]string `json:"environment"`
	Tags        map[string]string `json:"tags"`
}

// Machine is stored in a file, and is what `list` returns.
type Machine struct {
	ID   string            `json:"id"`
	Tags map[string]string `json:"tags"`
	PID  int               `json:"pid"`
}

// Refusal is the reason and the class of a refusal.
type Refusal struct {
	Message string `json:"error"`
	Class   string `json:"class"`
}

func (r Refusal) Error() string { return r.Message }

var dir = "/var/tmp/machines"

func list() (any, error) {
	files, err := filepath.Glob(filepath.Join(dir, "*.json"))
	machines := []Machine{}
	for _, file := range files {
		machine, err := read(file)
		if err != nil {
			return nil, err
		}
		if isRunning(machine.PID) {
			machines = append(machines, machine)
		}
	}
	return machines, err
}

func launch(request Request) (any, error) {
	command, _ := request.Template["command"].(string)
	if command == "" {
		return nil, Refusal{"the pool needs `template: {command: …}`", "permanent"}
	}
	file := filepath.Join(dir, request.Token+".json")
	if machine, err := read(file); err == nil { // the answer to the first call was lost
		return machine, nil
	}
	output, err := os.Create(filepath.Join(dir, request.Token+".log"))
	if err != nil {
		return nil, err
	}
	defer output.Close()
	process := exec.Command("/bin/sh", "-c", command)
	process.Env = os.Environ()
	for name, value := range request.Environment {
		process.Env = append(process.Env, name+"="+value)
	}
	process.Stdout, process.Stderr, process.SysProcAttr = output, output, &syscall.SysProcAttr{Setsid: true}
	if err := process.Start(); err != nil {
		return nil, err
	}
	go process.Wait()
	machine := Machine{request.Token, request.Tags, process.Process.Pid}
	text, err := json.Marshal(machine)
	if err == nil {
		err = os.WriteFile(file+".part", text, 0o600)
	}
	if err == nil {
		err = os.Rename(file+".part", file)
	}
	return machine, err
}

func terminate(request Request) (any, error) {
	machine, err := read(filepath.Join(dir, filepath.Base(request.ID)+".json"))
	if err == nil && isRunning(machine.PID) {
		err = syscall.Kill(-machine.PID, syscall.SIGTERM)
	}
	return nil, err
}

func read(file string) (machine Machine, err error) {
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, &machine)
	}
	return machine, err
}

func isRunning(pid int) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err == nil && !strings.Contains(string(stat), ") Z ")
}

func call(operation string, input io.Reader) (any, error) {
	var request Request
	if err := json.NewDecoder(input).Decode(&request); err != nil && err != io.EOF {
		return nil, err
	}
	switch operation {
	case "list":
		return list()
	case "launch":
		return launch(request)
	case "terminate":
		return terminate(request)
	}
	return nil, Refusal{"there is no operation " + operation, "permanent"}
}

func serve(port string) error {
	token := "Bearer " + os.Getenv("TOKEN")
	if token == "Bearer " {
		return fmt.Errorf("set TOKEN to the token that Ostler sends")
	}
	listener, err := net.Listen("tcp", "127.0.0.1:"+port)
	if err != nil {
		return err
	}
	fmt.Printf("listening on http://%s\n", listener.Addr())
	var oneAtATime sync.Mutex // so that a repeated launch sees the machine of the first
	return http.Serve(listener, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if subtle.ConstantTimeCompare([]byte(r.Header.Get("Authorization")), []byte(token)) != 1 {
			http.Error(w, "wrong token", http.StatusUnauthorized)
			return
		}
		oneAtATime.Lock()
		defer oneAtATime.Unlock()
		answer, err := call(strings.TrimPrefix(r.URL.Path, "/"), r.Body)
		if err != nil {
			w.WriteHeader(http.StatusInternalServerError)
			answer = refusal(err)
		}
		json.NewEncoder(w).Encode(answer)
	}))
}

func refusal(err error) Refusal {
	if refused, ok := err.(Refusal); ok {
		return refused
	}
	return Refusal{err.Error(), "transient"}
}

func main() {
	if given := os.Getenv("MACHINES"); given != "" {
		dir = given
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		log.Fatal(err)
	}
	if os.Args[1] == "serve" {
		log.Fatal(serve(os.Args[2]))
	}
	answer, err := call(os.Args[1], os.Stdin)
	if err != nil {
		answer = refusal(err)
	}
	json.NewEncoder(os.Stdout).Encode(answer)
	if err != nil {
		os.Exit(1)
	}
}
