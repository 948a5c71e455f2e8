package pipeline

var RowSettings = rowSettings
