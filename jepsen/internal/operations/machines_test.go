package operations
const machineVar = "WEIR_TEST_MACHINE"
