package badgerdb

// Thresholds are the sizes at which an engine changes its behaviour. With low ones, a few kilobytes run the code that otherwise needs
// gigabytes. Zero fields have the production values.
type Thresholds struct {
	TableBytes      int64 // of the tables that merges write
	LevelZeroTables int   // level 0 is merged into the base level when it has so many tables
	BaseLevelBytes  int64 // with more data, merges use the levels between 0 and the last one
	CompressBytes   int64 // from so much data on, merges compress
	MappedBytes     int64 // with more data, tables are not mapped
	OpenTables      int   // so many files of tables stay open; with more tables, none is mapped
	CheckBytes      int64 // a node verifies so much of its newest tables before it starts
}

// Event is something that an engine does only beyond one of its Thresholds.
type Event string

// The events.
const (
	TableCompressed    Event = "compressed tables installed"
	TableOnMiddleLevel Event = "tables installed on levels 1 to 5"
	TooLargeToMap      Event = "sets of tables too large to map"
	TableEvicted       Event = "tables closed to open another"
	TableNotVerified   Event = "tables not verified at a start"
)
