package libpq

// MoneyScale queries the number of decimals that money has in the sessions of a database's other users. The session must have
// overridden lc_monetary with SET, and not with a connection parameter. The query undoes that until its transaction ends.
const MoneyScale = `SELECT scale(length(set_config(name, reset_val, true))::money::numeric) FROM pg_settings WHERE name = 'lc_monetary'`
