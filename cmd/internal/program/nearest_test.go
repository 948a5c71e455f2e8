package program

import "testing"

func TestATopicIsSuggestedByItsUnqualifiedName(t *testing.T) {
	topics := []string{
		"Users", "a.items", "b.items", "c.items", "clicks", "d.items", "db.sales.refunds", "orders2",
		"public.backorders", "public.orders", "public.orders_history", "public.users",
	}
	for name, want := range map[string]string{
		"orders":        `did you mean "public.orders"? `,
		"Refunds":       `did you mean "db.sales.refunds"? `,
		"sales.refunds": `did you mean "db.sales.refunds"? `,
		"users":         `did you mean "Users" or "public.users"? `,
		"items":         `did you mean "a.items", "b.items" or one of 2 others? `,
		"clikcs":        `did you mean "clicks"? `,
		"weather":       "",
	} {
		if got := suggestTopic(name, topics); got != want {
			t.Errorf("%s gives %q, want %q", name, got, want)
		}
	}
}
