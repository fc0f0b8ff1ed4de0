domain: borealis.example.org
