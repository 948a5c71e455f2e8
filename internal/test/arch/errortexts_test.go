package arch_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// readsErrorTexts lists the functions that may look into the text of an error, each with the reason. None knows a wording of today's code.
var readsErrorTexts = map[string]string{
	"ingest/schema.parse":                            "protocompile has no error type for it",
	"ingest/format.explained":                        "encoding/json does not export the error",
	"kafka.decryptPBES2":                             "the library for PKCS #8 has no error type for it",
	"cmd/internal/program.onUsageError":              "urfave/cli has no error type for it",
	"internal/source/postgres/server.parseConfig":    "pgx puts the address into its message",
	"internal/source/postgres/server.explainConnect": "pgx has no error types for TLS",
	"internal/store/azure.isOutageOfCLI":             "Azure's CLI has one exit code for all failures",
	"internal/ops/syncfile.Parse":                    "the YAML library has the line only in its message",
	"manifest.CauseOf":                               "shortens the paths in a text for people",
	"cmd/internal/program.explain":                   "indents the lines for a terminal",
	"cmd/internal/program.AddOnce":                   "prints equal messages once",
	"ingest/format.Spell":                            "tells whether masking has changed the message",
	"internal/store/commandline.withCommandsOf":      "spells the commands that an error wraps",
	"manifest.raise":                                 "stores equal reasons once",
	"manifest.Delete":                                "the reason of garbage is a constant, and no text for people",
	"internal/ops/pipeline.settingsOf":               "reads what release 0.5.0 has stored, which no rewording changes",
}

// So every message can be reworded without changing what a program does.
func TestNoDecisionDependsOnTheTextOfAnError(t *testing.T) {
	found := make(map[string]bool)
	for _, p := range packages(t) {
		folder := strings.TrimPrefix(p.ImportPath, module)
		if within(folder, "internal/test") || within(folder, "bench") || strings.HasSuffix(folder, "test") {
			continue
		}
		for _, name := range p.GoFiles {
			set := token.NewFileSet()
			file, err := parser.ParseFile(set, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			for _, declaration := range file.Decls {
				function, isFunction := declaration.(*ast.FuncDecl)
				if !isFunction {
					continue
				}
				for _, use := range examinedTexts(function) {
					name := folder + "." + function.Name.Name
					found[name] = true
					if readsErrorTexts[name] == "" {
						t.Errorf("%s: %s examines the text of an error; give the error a type or a sentinel", set.Position(use.Pos()), name)
					}
				}
			}
		}
	}
	for name := range readsErrorTexts {
		if !found[name] {
			t.Errorf("%s no longer examines the text of an error; remove it from the list", name)
		}
	}
}

// examinedTexts returns the places where a function compares, searches or cuts the result of a method Error, also through a variable.
// A field called Reason or Cut counts too, because it stores such a text.
func examinedTexts(function *ast.FuncDecl) (uses []ast.Node) {
	variables := make(map[string]bool)
	isText := func(e ast.Expr) bool {
		if name, isName := e.(*ast.Ident); isName {
			return variables[name.Name]
		}
		if field, isField := e.(*ast.SelectorExpr); isField {
			return field.Sel.Name == "Reason" || field.Sel.Name == "Cut"
		}
		call, isCall := e.(*ast.CallExpr)
		if !isCall || len(call.Args) > 0 {
			return false
		}
		method, isMethod := call.Fun.(*ast.SelectorExpr)
		return isMethod && method.Sel.Name == "Error"
	}
	for node := range ast.Preorder(function) {
		var operands []ast.Expr
		switch n := node.(type) {
		case *ast.AssignStmt:
			for i, value := range n.Rhs {
				if name, isName := n.Lhs[i].(*ast.Ident); isName && isText(value) {
					variables[name.Name] = true
				}
			}
		case *ast.BinaryExpr:
			literal, isLiteral := n.Y.(*ast.BasicLit)
			asksIfEmpty := isLiteral && literal.Value == `""`
			if (n.Op == token.EQL || n.Op == token.NEQ) && !asksIfEmpty {
				operands = []ast.Expr{n.X, n.Y}
			}
		case *ast.SwitchStmt:
			operands = []ast.Expr{n.Tag}
		case *ast.CaseClause:
			operands = n.List
		case *ast.CallExpr:
			if examines(n.Fun) {
				operands = n.Args
			}
		}
		if slices.ContainsFunc(operands, isText) {
			uses = append(uses, node)
		}
	}
	return uses
}

// examines reports whether a function is one of package strings, or searches with a regular expression.
func examines(function ast.Expr) bool {
	selector, isSelector := function.(*ast.SelectorExpr)
	if !isSelector {
		return false
	}
	from, isName := selector.X.(*ast.Ident)
	isSearch := func(prefix string) bool { return strings.HasPrefix(selector.Sel.Name, prefix) }
	return (isName && from.Name == "strings") || slices.ContainsFunc([]string{"Match", "Find", "ReplaceAll"}, isSearch)
}

func TestEachWayToExamineAnErrorIsFound(t *testing.T) {
	const source = `package p
		func f(err error) {
			text := err.Error()
			_ = strings.Contains(text, "a")
			_ = err.Error() == "b"
			_ = pattern.MatchString(err.Error())
			_ = strings.HasPrefix(doubt.Reason, "c")
			_ = doubt.Reason != ""
			switch cause { case ErrGone.Error(): }
			log.Warn("failed: " + err.Error())
		}`
	file, err := parser.ParseFile(token.NewFileSet(), "", source, 0)
	if err != nil {
		t.Fatal(err)
	}
	if uses := examinedTexts(file.Decls[0].(*ast.FuncDecl)); len(uses) != 5 {
		t.Errorf("%d uses are found, want 5", len(uses))
	}
}
