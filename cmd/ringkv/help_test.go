package main

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/internal/test/jargon"
)

func TestManualNamesCommandsAndExitCodes(t *testing.T) {
	text, err := os.ReadFile("../../docs/cli.md")
	if err != nil {
		t.Fatal(err)
	}
	page := string(text)
	root := (&app{App: &cli.App{}}).rootCommand()
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	for _, cmd := range root.Commands() {
		named := regexp.MustCompile("ringkv " + cmd.Name() + `\b|` + "`" + cmd.Name() + "`")
		if !cmd.Hidden && !named.MatchString(page) {
			t.Errorf("docs/cli.md does not name the command %s", cmd.Name())
		}
	}
	inHelp, inPage := numbersIn(root.Long, `(?m)^  \d+ `), numbersIn(page, `(?m)^\| \d+ \|`)
	if len(inHelp) == 0 || !slices.Equal(inHelp, inPage) {
		t.Errorf("the help has the exit codes %v, docs/cli.md has %v", inHelp, inPage)
	}
}

// numbersIn returns the matches of pattern without the spaces and bars around them.
func numbersIn(text, pattern string) (numbers []string) {
	for _, match := range regexp.MustCompile(pattern).FindAllString(text, -1) {
		numbers = append(numbers, strings.Trim(match, " |"))
	}
	return numbers
}

// TestVocabularyOfHelp keeps the project's jargon out of all help pages.
func TestVocabularyOfHelp(t *testing.T) {
	refuseJargonInHelp(t, (&app{App: &cli.App{}}).rootCommand())
}

func refuseJargonInHelp(t *testing.T, cmd *cobra.Command) {
	t.Helper()
	for _, message := range jargon.Find(os.DirFS("../.."), cmd.CommandPath()+" --help", cmd.Long+"\n\n"+cmd.UsageString()+"\n"+cmd.Short) {
		t.Error(message)
	}
	for _, sub := range cmd.Commands() {
		refuseJargonInHelp(t, sub)
	}
}
