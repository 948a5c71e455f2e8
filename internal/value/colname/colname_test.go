package colname_test

import (
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/value/colname"
)

func TestNamesAreTheSameColumnExactlyWithinTheirGroup(t *testing.T) {
	groups := [][]string{
		{"id", "ID", " Id ", "id_"}, {"_id", "_ID", "__id"}, {"-id"},
		{"order_id", "Order ID", "orderId", "order-id", "Order (ID)"}, {"order.id"},
		{"a", "A"}, {"A-", "a-"}, {"A+"},
		{"x_1_0", "X1 0"}, {"x_10", "x10"},
		{"ΟΔΟΣ", "οδος", "οδοσ"}, {"Größe", "GRÖßE"},
		{"_"}, {"-"}, {" "},
	}
	for i, group := range groups {
		for j, others := range groups {
			for _, a := range group {
				for _, b := range others {
					if same, sameKey := colname.Same(a, []byte(b)), colname.Key(a) == colname.Key(b); same != (i == j) || sameKey != same {
						t.Errorf("%q and %q: the same column: %v, the same key: %v", a, b, same, sameKey)
					}
					if i == j && !colname.Finds(a, b) {
						t.Errorf("%q does not find %q", a, b)
					}
				}
			}
		}
	}
}

func TestAGivenNameFindsAColumnWhateverItsSeparators(t *testing.T) {
	for names, want := range map[[2]string]bool{
		{"q12", "Q1_2"}: true, {"email", "-email-"}: true, {"_x10", "__x1 0"}: true,
		{"id", "_id"}: false, {"q12", "q1"}: false, {"a", "-"}: false, {"", ""}: false,
	} {
		if colname.Finds(names[0], names[1]) != want || colname.Finds(names[1], names[0]) != want {
			t.Errorf("%q: want %v", names, want)
		}
	}
}
