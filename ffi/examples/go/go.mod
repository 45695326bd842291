module jobs

go 1.27
