domain: aurora.example.org
